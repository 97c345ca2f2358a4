package admin

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/metadata"
)

// holds returns the answer of a storage whose replica has incarnation 1 and the given
// log.
func holds(installed txn.SessionID, last txn.ID, log ...session.StampStart) answer {
	return answer{address: "a:1", replicas: map[txn.Partition]storageclient.ReplicaReport{0: {
		Promise: session.Promise{Replica: session.Identity{Incarnation: 1}, Promised: installed, Installed: installed, Last: last, Map: log},
	}}}
}

func with(a answer, change func(r *storageclient.ReplicaReport)) answer {
	r := a.replicas[0]
	change(&r)
	return answer{address: a.address, replicas: map[txn.Partition]storageclient.ReplicaReport{0: r}}
}

// three returns a partition with three members and a newcomer, s4.
func three() metadata.PartitionState {
	m := metadata.PartitionState{Session: 5, Opened: 5, Target: []string{"s1", "s2", "s4"}}
	for _, name := range []string{"s1", "s2", "s3"} {
		m.Members = append(m.Members, metadata.Member{Storage: name, Incarnation: 1, Installed: 5})
	}
	return m
}

var (
	silent = answer{err: context.DeadlineExceeded}
	nobody = answer{err: context.DeadlineExceeded, deserted: true}
	sound  = holds(5, 10, session.StampStart{Stamp: 4}, session.StampStart{Stamp: 5, First: 8})
	none   = answer{replicas: map[txn.Partition]storageclient.ReplicaReport{}}
)

// A member is given up only if it is known to be lost. Its machine says so, or another
// replica has come in its place, or the operator says so.
func TestOnlyLostMembersAreGivenUp(t *testing.T) {
	off := with(sound, func(r *storageclient.ReplicaReport) { r.Service = storageclient.OutOfService })
	wiped := with(sound, func(r *storageclient.ReplicaReport) { r.Promise.Replica.Incarnation = 2 })
	rolledBack := holds(4, 3, session.StampStart{Stamp: 4})
	closed := with(sound, func(r *storageclient.ReplicaReport) { r.Closed = &storagewire.Damage{} })
	for _, c := range []struct {
		name   string
		s2, s3 answer
		lost   []string
		err    string
	}{
		{name: "nobody listens", s2: nobody, s3: nobody},
		{name: "without replica", s2: none, s3: nobody},
		{name: "wiped", s2: wiped, s3: nobody},
		{name: "rolled back", s2: rolledBack, s3: nobody},
		{name: "journal damaged", s2: closed, s3: nobody},
		{name: "removed from the metadata", s2: answer{}, s3: nobody},
		{name: "wiped, out of service", s2: with(wiped, func(r *storageclient.ReplicaReport) { r.Service = storageclient.OutOfService }), s3: nobody},
		{name: "majority", s2: sound, s3: nobody, err: "a majority of the members of partition 0 answers"},
		{name: "silent", s2: silent, s3: nobody, err: "storage s2 does not answer"},
		{name: "all silent", s2: silent, s3: silent, err: "--lost s3"},
		{name: "silent, and named as lost", s2: silent, s3: silent, lost: []string{"s2", "s3"}},
		{name: "silent, and only one named as lost", s2: silent, s3: silent, lost: []string{"s2"}, err: "--lost s3"},
		{name: "it answers, but is named as lost", s2: silent, s3: nobody, lost: []string{"s1"}, err: "storage s1 answers"},
		{name: "not a member, but named as lost", s2: silent, s3: nobody, lost: []string{"s4"}, err: "not a member"},
		{name: "out of service", s2: off, s3: nobody, err: "waltz storage availability on --storage a:1 --partition 0"},
		{name: "out of service, but named as lost", s2: off, s3: nobody, lost: []string{"s2"}, err: "only out of service"},
	} {
		t.Run(c.name, func(t *testing.T) {
			report, kept, err := (&Cluster{}).planRecovery(0, three(), nil, map[string]answer{"s1": sound, "s2": c.s2, "s3": c.s3, "s4": none}, Recover{Lost: c.lost})
			if c.err != "" {
				require.ErrorContains(t, err, c.err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, "s1", report.Recovery.Kept)
			require.Equal(t, "s1", kept.Storage)
		})
	}
}

// The fullest log is kept, unless the operator names another one.
func TestWhichLogIsKept(t *testing.T) {
	run := func(stamp txn.SessionID, first txn.ID) session.StampStart {
		return session.StampStart{Stamp: stamp, First: first}
	}
	for _, c := range []struct {
		name   string
		s1, s4 answer
		keep   string
		want   string // empty: refused
		loss   string
	}{
		{name: "the newcomer has the whole log", s1: sound, s4: holds(0, 20, run(4, 0), run(5, 8)), want: "s4"},
		{name: "the newcomer has less", s1: sound, s4: holds(0, 9, run(4, 0), run(5, 8)), want: "s1"},
		{name: "more records, but a later session cut them", s1: holds(5, 7, run(4, 0)), s4: holds(4, 12, run(4, 0)), want: "s1", loss: "storage s4 has transactions 8 to 12"},
		{name: "a later session", s1: holds(5, 30, run(4, 0), run(5, 8)), s4: holds(6, 9, run(4, 0), run(5, 8)), want: "s4", loss: "storage s1 has transactions 10 to 30"},
		{name: "the operator names it", s1: sound, s4: holds(0, 20, run(4, 0), run(5, 8)), keep: "s1", want: "s1", loss: "--keep s4"},
		{name: "the operator names one without records", s1: sound, s4: none, keep: "s4"},
		{name: "the operator names an unknown one", s1: sound, s4: none, keep: "s9"},
		{name: "nobody has records", s1: holds(5, txn.None), s4: none},
	} {
		t.Run(c.name, func(t *testing.T) {
			report, kept, err := (&Cluster{}).planRecovery(0, three(), nil, map[string]answer{"s1": c.s1, "s2": nobody, "s3": nobody, "s4": c.s4}, Recover{Keep: c.keep})
			if c.want == "" {
				require.ErrorIs(t, err, ErrRefused)
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.want, report.Recovery.Kept)
			require.Equal(t, c.want, kept.Storage)
			if c.loss == "" {
				require.NotContains(t, report.Losses[0], "has transactions")
				return
			}
			require.Contains(t, report.Losses[0], c.loss)
		})
	}
}
