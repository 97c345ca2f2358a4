package restore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

// history is a log with its backup. Record i of each partition has the time i+1.
type history struct {
	*backup.Reader
	records [][]record.Frame // by partition and ID
	store   backup.Store
	adopt   *Adoption
}

// newHistory returns a log with so many records in each partition. Their stamps begin at stamp.
func newHistory(t *testing.T, key string, stamp txn.SessionID, sizes ...int) history {
	return newHistoryOf(t, backup.Manifest{ClusterKey: key}, stamp, sizes...)
}

// newHistoryOf is like newHistory. The backup has only the records after m.Begin.
func newHistoryOf(t *testing.T, m backup.Manifest, stamp txn.SessionID, sizes ...int) history {
	m.Partitions = len(sizes)
	m.Kinds = []string{"sold"}
	store := objectstore.Folder(t.TempDir())
	w, err := backup.OpenWriter(t.Context(), store, m)
	require.NoError(t, err)
	h := history{records: make([][]record.Frame, len(sizes)), store: store}
	for p, n := range sizes {
		for i := range n {
			f := record.Append(nil, &record.Record{
				Partition: txn.Partition(p), ID: txn.ID(i), Stamp: stamp + txn.SessionID(i/4), Time: txn.Timestamp(i + 1), Data: fmt.Append(nil, stamp, i),
			}, nil)
			h.records[p] = append(h.records[p], f)
			if m.Begin == nil || txn.ID(i) > m.Begin[p].Last {
				require.NoError(t, w.Add(f))
			}
		}
	}
	require.NoError(t, w.Flush(t.Context()))
	h.Reader, err = backup.Open(t.Context(), store)
	require.NoError(t, err)
	return h
}

var errKilled = errors.New("killed")

// place is metadata and three storages, which accept messages by the rules of real ones.
type place struct {
	t *testing.T
	metadata.Store

	left atomic.Int64 // changes until the attempt is killed

	mu       sync.Mutex
	keys     map[string]string
	replicas map[string]*modelReplica // by storage and partition
}

type modelReplica struct {
	*session.ReplicaState
	records []record.Frame
}

func newPlace(t *testing.T) *place {
	m, err := local.Open(local.Options{FS: vfs.NewMem(), Dir: "/metadata"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, m.Close()) })
	return &place{t: t, Store: m, keys: map[string]string{}, replicas: map[string]*modelReplica{}}
}

// restore makes an attempt that is killed after so many changes.
func (pl *place) restore(h history, until txn.Timestamp, changes int64) (Result, error) {
	pl.left.Store(changes)
	f := metadata.Founding{Cluster: metadata.NewCluster("new", h.Partitions), Replication: metadata.Replication{Replicas: 2}}
	names := []string{"s1", "s2", "s3", "s1"}
	for _, name := range names[:3] {
		f.Storages = append(f.Storages, metadata.Storage{Name: name, Address: name + ":1"})
	}
	for p := range h.Partitions {
		f.Targets = append(f.Targets, names[p%3:p%3+2])
	}
	return Run(pl.t.Context(), Options{Backup: h.Reader, Until: until, Adopt: h.adopt, Metadata: pl, Storages: pl, Founding: f})
}

const never = 1 << 60

func (pl *place) Set(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	if pl.left.Add(-1) < 0 {
		return version, errKilled
	}
	return pl.Store.Set(context.WithoutCancel(ctx), key, value, version)
}

func (pl *place) Delete(ctx context.Context, key string, version metadata.Version) error {
	if pl.left.Add(-1) < 0 {
		return errKilled
	}
	return pl.Store.Delete(context.WithoutCancel(ctx), key, version)
}

func (pl *place) ClusterKey(_ context.Context, name string) (string, error) {
	return pl.keys[name], nil
}

func (pl *place) Join(_ context.Context, name, key string) (Storage, error) {
	pl.keys[name] = key
	return modelStorage{pl, name}, nil
}

type modelStorage struct {
	*place
	name string
}

func (s modelStorage) on(p txn.Partition, change func(*modelReplica) error) error {
	if s.left.Add(-1) < 0 {
		return errKilled
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	key := fmt.Sprint(s.name, "/", p)
	if s.replicas[key] == nil {
		s.replicas[key] = &modelReplica{ReplicaState: session.NewReplicaState(p, session.Identity{Incarnation: session.Incarnation(rand.Uint64() | 1)})}
	}
	return change(s.replicas[key])
}

func (s modelStorage) Close() error { return nil }

func (s modelStorage) Open(_ context.Context, m session.Open) (promise session.Promise, err error) {
	err = s.on(m.Partition, func(r *modelReplica) error {
		_, err := r.CheckOpen(m)
		r.ApplyPromise(m.Session)
		promise = r.Promise()
		return err
	})
	return promise, err
}

func (s modelStorage) Truncate(_ context.Context, m session.Truncate) error {
	return s.on(m.Partition, func(r *modelReplica) error {
		write, err := r.CheckTruncate(m)
		if write {
			r.ApplyTruncate(m.Last)
			r.records = r.records[:m.Last+1-r.Start]
		}
		return err
	})
}

func (s modelStorage) Trim(_ context.Context, m session.Trim) error {
	return s.on(m.Partition, func(r *modelReplica) error {
		write, err := r.CheckTrim(&m)
		if write {
			r.records = r.records[min(int(m.Start-r.Start), len(r.records)):]
			r.ApplyTrim(m.Start, m.Map)
		}
		return err
	})
}

func (s modelStorage) Copy(_ context.Context, m session.Copy) error {
	return s.on(m.Partition, func(r *modelReplica) error {
		span, err := m.Records.Check()
		if err != nil {
			return err
		}
		write, err := r.CheckCopy(&m, span)
		if write {
			r.ApplyRecords(m.Records, span)
			for f := m.Records; len(f) > 0; f = f[f.TrustedLen():] {
				r.records = append(r.records, f[:f.TrustedLen()])
			}
		}
		return err
	})
}

func (s modelStorage) Install(_ context.Context, m session.Install) error {
	return s.on(m.Partition, func(r *modelReplica) error {
		write, err := r.CheckInstall(m)
		if write {
			r.ApplyInstall(m.Session)
		}
		return err
	})
}

// has checks that there is a cluster whose members have exactly the records of h from their local
// starts up to the cuts.
func (pl *place) has(h history, cuts ...txn.ID) {
	t, ctx := pl.t, pl.t.Context()
	t.Helper()
	c, err := metadata.LoadCluster(ctx, pl)
	require.NoError(t, err)
	require.NotEqual(t, h.ClusterKey, c.Key)
	for p, cut := range cuts {
		state, _, err := metadata.LoadPartition(ctx, pl, txn.Partition(p))
		require.NoError(t, err)
		require.Len(t, state.Members, 2)
		var told []session.Told
		for _, m := range state.Members {
			r := pl.replicas[fmt.Sprint(m.Storage, "/", p)]
			require.Equal(t, c.Key, pl.keys[m.Storage])
			require.Equal(t, slices.Concat(h.records[p][state.Start:cut+1]...), slices.Concat(r.records...))
			require.Equal(t, state.Start, r.Start)
			if h.Begin == nil || h.Earlier != nil {
				require.True(t, slices.Equal(session.Map{}.ExtendFrame(slices.Concat(h.records[p][:cut+1]...)), r.Map), "%v", r.Map)
			}
			require.Equal(t, metadata.Member{Storage: m.Storage, Incarnation: r.Self.Incarnation, Installed: r.Installed}, m)
			require.Equal(t, state.Opened, r.Installed)
			told = append(told, r.Promise().Told(m.Storage))
		}
		known, old := state.Compare(told)
		require.NoError(t, old)
		require.True(t, known, "a server can open the partition")
	}
	ancestors, err := metadata.LoadAncestors(ctx, pl)
	require.NoError(t, err)
	require.Equal(t, []metadata.Ancestor{{Key: h.ClusterKey, RestoredAt: ancestors[0].RestoredAt, Cuts: cuts}}, ancestors)
	kinds, err := metadata.LoadKinds(ctx, pl)
	require.NoError(t, err)
	require.Equal(t, h.Kinds, kinds)
	storages, err := metadata.ListStorages(ctx, pl)
	require.NoError(t, err)
	require.Len(t, storages, 3)
}
