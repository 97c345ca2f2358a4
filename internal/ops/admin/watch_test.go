package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

// listed returns the servers of a text such as "a=1 b=2". The numbers are their ports.
func listed(text string) (all []metadata.Server) {
	for word := range strings.FieldsSeq(text) {
		name, port, _ := strings.Cut(word, "=")
		all = append(all, metadata.Server{Name: name, Address: "h:" + port})
	}
	return all
}

func TestRosterFollowsTheServers(t *testing.T) {
	for _, test := range []struct{ before, running, after string }{
		{"", "a=1 b=2", "a=1 b=2"},
		{"a=1 b=2 c=3", "a=1", "a=1 b=2 c=3"},
		{"a=1 b=2", "", "a=1 b=2"},
		{"a=1 b=2", "a=1 b=7", "a=1 b=7"},         // it has moved
		{"a=1 b=2 c=3", "a=1 d=3", "a=1 b=2 d=3"}, // it was renamed
		{"a=1 b=2 c=3", "a=1 d=4", "a=1 c=3 d=4"}, // it replaces one, and not both
		{"a=1 b=2", "a=1 b=2 c=3", "a=1 b=2 c=3"},
	} {
		require.Equal(t, listed(test.after), roster{Servers: listed(test.before)}.with(listed(test.running)).Servers, test)
	}
}

// These bytes are in the metadata of clusters. Every later release must read them.
func TestRosterFormatIsFrozen(t *testing.T) {
	const frozen = `{"format_version":1,"servers":[{"name":"a","address":"h:1"},{"name":"b","address":"h:2"}]}`
	m, ctx := local.NewMemory(), t.Context()
	r, version, err := loadRoster(ctx, m)
	require.NoError(t, err)
	require.NoError(t, r.with(listed("b=2 a=1")).save(ctx, m, version))
	data, version, err := m.Get(ctx, "roster")
	require.NoError(t, err)
	require.Equal(t, frozen, string(data))
	r, _, err = loadRoster(ctx, m)
	require.NoError(t, err)
	require.Equal(t, listed("a=1 b=2"), r.Servers)

	_, err = m.Set(ctx, "roster", []byte(strings.Replace(frozen, ":1,", ":2,", 1)), version)
	require.NoError(t, err)
	require.ErrorIs(t, (&Cluster{Metadata: m}).ForgetServer(ctx, "a"), metadata.ErrNewerFormat)
}

// slow is metadata that takes its time for each read.
type slow struct {
	metadata.Store
	delay atomic.Int64
}

func (s *slow) Get(ctx context.Context, key string) ([]byte, metadata.Version, error) {
	select {
	case <-time.After(time.Duration(s.delay.Load())):
		return s.Store.Get(ctx, key)
	case <-ctx.Done():
		return nil, metadata.Absent, &metadata.KeyError{Op: "get", Key: key, Err: context.Cause(ctx)}
	}
}

func newSlow(t *testing.T) (*slow, metadata.Cluster) {
	m := &slow{Store: local.NewMemory()}
	cluster, _, err := Found(t.Context(), m, Founding{Name: "n", Partitions: 1, Replicas: 1, Storages: []metadata.Storage{{Name: "s1", Address: "h:9"}}})
	require.NoError(t, err)
	return m, cluster
}

// A command has all of its time for slow metadata, and says what it waited for before that time is over.
func TestSlowMetadataGetsTheCommandsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := newSlow(t)
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		m.delay.Store(int64(5 * time.Second))
		_, err := (&Cluster{Metadata: m}).Rebalance(ctx, Rebalance{DryRun: true})
		require.NoError(t, err)
		m.delay.Store(int64(time.Hour))
		_, err = Find(ctx, m)
		require.ErrorContains(t, err, "metadata get cluster: gave up at the end of --timeout")
		require.NoError(t, ctx.Err())
	})
}

// answering are servers of which only those with these names answer. They own nothing.
type answering string

func (a answering) Ask(_ context.Context, servers []metadata.Server) (all []ServerStatus, _ map[txn.Partition]*Leader) {
	for _, s := range servers {
		all = append(all, ServerStatus{Server: s})
		if !strings.Contains(string(a), s.Name) {
			all[len(all)-1].Problem = "refused"
		}
	}
	return all, nil
}

func TestSurveyTellsWhatIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, cluster := newSlow(t)
		ctx := t.Context()
		require.NoError(t, roster{rosterVersion, listed("a=1 b=2 c=3")}.save(ctx, m, metadata.Absent))
		_, err := metadata.AnnounceServer(ctx, m, listed("a=1")[0])
		require.NoError(t, err)
		c := &Cluster{Metadata: m, Servers: answering("a b"), Watch: NewWatch(m, cluster, slog.New(slog.DiscardHandler))}
		defer c.Watch.Close()
		survey := func() Status {
			synctest.Wait()
			s, err := c.Survey(ctx, nil)
			require.NoError(t, err)
			require.Equal(t, "s1", s.Storages[0].Name)
			require.Len(t, s.Servers, 2)
			require.Contains(t, s.Servers[1].Unable, "not registered in ZooKeeper")
			require.Equal(t, "c", s.Stopped[0].Name)
			return s
		}
		require.Empty(t, survey().MetadataProblem)
		require.ErrorIs(t, c.ForgetServer(ctx, "a"), ErrRefused)
		require.ErrorIs(t, c.ForgetServer(ctx, "x"), ErrInvalid)

		m.delay.Store(int64(time.Hour))
		require.Contains(t, survey().MetadataProblem, "no answer within 3s")
		m.delay.Store(0)
		time.Sleep(askDefault + 2*watchEvery)
		require.Empty(t, survey().MetadataProblem)

		_, version, err := m.Get(ctx, "cluster")
		require.NoError(t, err)
		require.NoError(t, m.Delete(ctx, "cluster", version))
		s := survey()
		require.True(t, s.MetadataLost)
		require.Contains(t, s.Findings("--server h:1")[0].Problem, "waltz cluster rebuild-metadata")
	})
}

// What the servers report of each other and of the storages decides on which of them the cluster relies.
func TestReportsOfServersAreShown(t *testing.T) {
	m, _ := newSlow(t)
	sound := map[string]metadata.Reach{"s1": metadata.ReachSound}
	for name, report := range map[string]metadata.Report{
		"a": {Storages: sound, Servers: map[string]metadata.Reach{"b": metadata.ReachProbation}},
		"b": {Storages: sound},
		"c": {Storages: map[string]metadata.Reach{"s1": metadata.ReachSilent}, Problem: "refused"},
	} {
		report.Version = metadata.ReportVersion
		entry, err := json.Marshal(metadata.ServerEntry{Server: metadata.Server{Name: name, Address: name + ":1"}, Report: &report})
		require.NoError(t, err)
		_, err = m.Set(t.Context(), metadata.ServerKey(name), entry, metadata.Absent)
		require.NoError(t, err)
	}
	s, err := (&Cluster{Metadata: m, Servers: answering("a b c")}).Status(t.Context(), nil)
	require.NoError(t, err)
	d := Diagnose(s, "", time.Time{})
	require.Regexp(t, "server c: it does not reach .*s1: refused", fmt.Sprint(d.Problems))
	require.NotContains(t, fmt.Sprint(d.Problems), "server b")
	require.Contains(t, fmt.Sprint(d.Warnings), "server b: ")
	require.True(t, s.hasHeir("a"))
	require.False(t, s.hasHeir("a", "b"))
}
