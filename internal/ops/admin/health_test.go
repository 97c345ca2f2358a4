package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
)

// scene is what the metadata, the storages and the servers say about a cluster with one partition.
type scene struct {
	Operator
	m       metadata.PartitionState
	found   map[string]answer
	servers serverAnswers
	leader  *Leader
	looked  func() // called after each Survey
}

// newScene returns a healthy cluster with the storages s1, s2, … and the servers a, b, …. Server a
// has the partition.
func newScene(replicas, servers int) *scene {
	c := &scene{m: metadata.PartitionState{Session: 5, Opened: 5}, found: map[string]answer{}, looked: func() {}}
	for i := range replicas {
		name := fmt.Sprintf("s%d", i+1)
		c.m.Members, c.m.Target = append(c.m.Members, metadata.Member{Storage: name, Incarnation: 1, Installed: 5}), append(c.m.Target, name)
		c.found[name] = sound
	}
	for i := range servers {
		c.servers.running = append(c.servers.running, ServerStatus{Server: metadata.Server{Name: string(rune('a' + i))}})
	}
	c.leader = &Leader{Server: "a", Open: true, Session: 5, HighWaterMark: 10, Details: &status.Details{Out: map[string]string{}}}
	return c
}

func (c *scene) status() Status {
	l := layout{cluster: metadata.Cluster{Partitions: 1}, replicas: len(c.m.Target)}
	for _, name := range c.m.Replicas() {
		l.storages = append(l.storages, metadata.Storage{Name: name})
	}
	leader := *c.leader
	c.servers.leaders = map[txn.Partition]*Leader{0: &leader}
	return new(Cluster).compose(l, []metadata.PartitionState{c.m}, []txn.Partition{0}, c.found, c.servers)
}

func (c *scene) Survey(context.Context, []txn.Partition) (Status, error) {
	defer c.looked()
	return c.status(), nil
}

func (c *scene) stopLastServer() {
	last := len(c.servers.running) - 1
	c.servers.running, c.servers.stopped = c.servers.running[:last], append(c.servers.stopped, c.servers.running[last])
}

// mustStay returns the processes that may not stop.
func (c *scene) mustStay(t *testing.T) string {
	names := c.m.Replicas()
	for _, s := range c.servers.running {
		names = append(names, s.Name)
	}
	var stay []string
	for _, name := range names {
		v, err := CanStop(t.Context(), c, []string{name})
		require.NoError(t, err)
		require.Equal(t, v.CanStop, len(v.Reasons) == 0)
		if !v.CanStop {
			stay = append(stay, name)
		}
	}
	return strings.Join(stay, " ")
}

// The cluster is ok only if any one process may stop.
func TestHealthAndWhoMayStop(t *testing.T) {
	for name, test := range map[string]struct {
		replicas, servers  int
		change             func(c *scene)
		partition, cluster string
		says, stay         string
	}{
		"healthy":      {3, 2, func(*scene) {}, OK, OK, "", ""},
		"one replica":  {1, 2, func(*scene) {}, OK, Unprotected, "fewer than three replicas", "s1"},
		"two replicas": {2, 2, func(*scene) {}, OK, Unprotected, "fewer than three replicas", "s1 s2"},
		"one server":   {3, 1, func(*scene) {}, OK, Unprotected, "no second server", "a"},
		"the server does not reach a replica": {
			3, 2, func(c *scene) { c.leader.Details.Out["s3"] = "refused" },
			Degraded, Degraded, "partition 0, storage s3: the partition's server does not count it: refused", "s1 s2",
		},
		"nor one of five": {5, 2, func(c *scene) { c.leader.Details.Out["s3"] = "refused" }, Degraded, Degraded, "refused", ""},
		"nor a majority": {
			3, 2, func(c *scene) { c.leader.Details.Out["s2"], c.leader.Details.Out["s3"] = "refused", "refused" },
			Unavailable, Unavailable, "refused", "s1 s2 s3 a",
		},
		"a replica catches up": {3, 2, func(c *scene) { c.leader.Details.Out["s3"] = "" }, Degraded, Degraded, "s3: it is catching up", "s1 s2"},
		"a disk is full": {
			3, 2, func(c *scene) { c.found["s1"] = answer{replicas: sound.replicas, disk: Disk{Full: true}} },
			Degraded, Degraded, "storage s1: its disk is full", "s2 s3",
		},
		"one of three servers is dead": {
			3, 3, (*scene).stopLastServer, OK, Degraded, "server c: it is not running", "",
		},
		"two of three servers are dead": {
			3, 3, func(c *scene) { c.stopLastServer(); c.stopLastServer() }, Degraded, Degraded, "server a: no healthy server is left", "a",
		},
		"the other server is cut off": {
			3, 2, func(c *scene) { c.servers.running[1].Unable = "cut off" }, Degraded, Degraded, "server b: cut off", "a",
		},
		"the other server leaves": {3, 2, func(c *scene) { c.servers.running[1].Leaving = true }, Degraded, Degraded, "server a: no healthy", "a"},
		"the target's newcomer is down": {
			3, 2, func(c *scene) { c.m.Target[2], c.found["s4"] = "s4", silent }, Changing, Degraded, "storage s4: ", "s1 s2",
		},
		"an older server's replica has not joined": {
			3, 2, func(c *scene) { c.leader.Details, c.m.Members[2].Installed, c.found["s3"] = nil, 4, holds(4, 10) },
			Degraded, Degraded, "s3: it is catching up", "s1 s2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newScene(test.replicas, test.servers)
			test.change(c)
			d := Diagnose(c.status(), "--zk z", time.Time{})
			require.Equal(t, test.partition, d.States[0].Health)
			require.Equal(t, test.cluster, d.Health)
			require.Contains(t, fmt.Sprint(d.Problems, d.Warnings), test.says)
			require.Equal(t, test.stay, c.mustStay(t))
		})
	}
}

// A server of an older release does not tell which replicas it counts, so they must show that they keep up.
func TestCanStopWantsReplicasThatKeepUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newScene(3, 2)
		c.leader.Details = nil
		moving := []string{"s1", "s2", "s3"}
		c.looked = func() { // appends go on, and the storages answer before the server
			for _, name := range moving {
				c.found[name] = with(sound, func(r *storageclient.ReplicaReport) { r.Promise.Last = c.leader.HighWaterMark })
			}
			c.leader.HighWaterMark += 7
		}
		require.Empty(t, c.mustStay(t))
		moving = moving[:2]
		require.Equal(t, "s1 s2", c.mustStay(t))
	})
}

func TestCanStopSeveralTogether(t *testing.T) {
	c := newScene(3, 2)
	for names, want := range map[string]bool{"s1 a": true, "s1 s1": true, "s1 s2": false, "a b": false} {
		v, err := CanStop(t.Context(), c, strings.Fields(names))
		require.NoError(t, err)
		require.Equal(t, want, v.CanStop, names)
	}
	_, err := CanStop(t.Context(), c, []string{"s1", "S2"})
	require.ErrorIs(t, err, ErrInvalid)
	require.ErrorContains(t, err, `no storage or server "S2"; there are s1, s2, s3, a, b`)
}

func TestWarningsLeaveTheClusterOK(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	s := newScene(3, 2).status()
	s.Storages[0].Disk = Disk{SizeBytes: 100 << 30, FreeBytes: 3 << 30, ReserveBytes: 1 << 30, Low: true}
	s.Storages[1].Access = Access{NoPolicy: true, CertificateExpires: now.AddDate(0, 0, 15)}
	s.Servers[1].Access = Access{NoPolicy: true, CertificateExpires: now.AddDate(0, 0, 13)}
	d := Diagnose(s, "", now)
	require.Equal(t, OK, d.Health)
	require.Len(t, d.Warnings, 3)
	require.Regexp(t, `^storage s1: only 2(\.0)? GiB of its disk of 100(\.0)? GiB`, d.Warnings[0].String())
	require.Regexp(t, "^server b: its certificate.* expires at 2030-01-14T00:00:00Z", d.Warnings[1].String())
	require.Regexp(t, "^storage s2, server b: no policy file", d.Warnings[2].String())
}

// A server that could never open a partition does not know its end, but the storages know how far it goes at least.
func TestClosedPartitionIsNotEmpty(t *testing.T) {
	c := newScene(3, 2)
	c.leader = &Leader{Server: "a", HighWaterMark: txn.None, Problem: "full"}
	c.found["s2"] = with(sound, func(r *storageclient.ReplicaReport) { r.Promise.Committed = 9 })
	require.EqualValues(t, 9, c.status().States[0].Leader.HighWaterMark)
}
