package admin_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/storage/host"
)

// rack has real storages in memory. The test plays their server.
type rack struct {
	t         *testing.T
	directory *storageclient.Directory
	disks     map[string]*vfs.Mem
	stops     map[string]func()
	listeners sync.Map // by name
}

// onRack runs a test with the storages s1 to s4 of the cluster "key".
func onRack(t *testing.T, name string, test func(*testing.T, *rack)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &rack{t: t, disks: map[string]*vfs.Mem{}, stops: map[string]func(){}}
			m := local.NewMemory()
			for _, s := range storages("s1", "s2", "s3", "s4") {
				r.wipe(s.Name, "key")
				_, err := metadata.SaveStorage(t.Context(), m, s, metadata.Absent)
				require.NoError(t, err)
			}
			o := r.clients()
			o.CreateReplicas = true
			var err error
			r.directory, err = storageclient.NewDirectory(t.Context(), m, o)
			require.NoError(t, err)
			defer func() {
				require.NoError(t, r.directory.Close())
				for name := range r.stops {
					r.stop(name)
				}
			}()
			test(t, r)
		})
	})
}

func (r *rack) clients() storageclient.Options {
	return storageclient.Options{ClusterKey: "key", Dial: func(ctx context.Context, address string) (net.Conn, error) {
		if l, ok := r.listeners.Load(strings.TrimSuffix(address, ":1")); ok {
			return l.(*memnet.Listener).Dial(ctx)
		}
		return nil, errors.New("nobody listens")
	}}
}

// wipe starts a storage on a new disk.
func (r *rack) wipe(name, key string) {
	r.stop(name)
	r.disks[name] = vfs.NewMem()
	r.start(name, key)
}

func (r *rack) start(name, key string) {
	h, err := host.New(r.t.Context(), host.Options{Name: name, Storage: storage.Options{Dir: "/s", FS: r.disks[name], ClusterKey: key, JournalFileBytes: 128 << 10}})
	require.NoError(r.t, err)
	l, server := memnet.Listen(name), grpc.NewServer(h.GRPCOptions()...)
	h.Register(server)
	go func() { _ = server.Serve(l) }() // ends with Stop
	r.listeners.Store(name, l)
	r.stops[name] = func() {
		r.listeners.Delete(name)
		require.NoError(r.t, h.Stop())
		server.Stop()
	}
}

func (r *rack) stop(name string) {
	if stop := r.stops[name]; stop != nil {
		delete(r.stops, name)
		stop()
		synctest.Wait()
	}
}

func (r *rack) client(name string) *storageclient.Client {
	c, _ := r.directory.Find(name)
	c.Reconnect(r.t.Context())
	return c
}

// session installs a session with these members on some storages, after it has copied the log up to
// last to them. A log that ends at None stays a promise.
func (r *rack) session(p txn.Partition, id txn.SessionID, members string, lasts map[string]txn.ID) {
	ctx := r.t.Context()
	for name, last := range lasts {
		c := r.client(name)
		is, err := c.Open(ctx, session.Open{Partition: p, Session: id})
		require.NoError(r.t, err)
		for next := is.Last + 1; next <= last; next++ {
			f := record.Append(nil, &record.Record{Partition: p, ID: next, Stamp: 1, Data: []byte("x")}, nil)
			require.NoError(r.t, c.Copy(ctx, session.Copy{Partition: p, Session: id, Replica: is.Replica, PrevID: next - 1, PrevStamp: min(txn.SessionID(next), 1), Records: f}))
		}
		if last != txn.None {
			require.NoError(r.t, c.InstallAmong(ctx, session.Install{Partition: p, Session: id, Replica: is.Replica, Last: last}, strings.Split(members, ",")))
		}
	}
}

// usual gives partition 0 to s1, s2 and s3, of which s3 is behind, and partition 1 to s2, s3 and s4.
func (r *rack) usual() {
	r.session(0, 5, "s1,s2,s3", map[string]txn.ID{"s1": 3, "s2": 3, "s3": 1})
	r.session(1, 7, "s2,s3,s4", map[string]txn.ID{"s2": 2, "s3": 2, "s4": 2})
}

func (r *rack) rebuild(names ...string) admin.Rebuild {
	return admin.Rebuild{Founding: admin.Founding{Name: "n", Storages: storages(names...)}, Clients: r.clients()}
}

// requireRebuilt checks that a server could open both partitions of usual, and the old one can't go on.
func (r *rack) requireRebuilt(m metadata.Store) {
	t := r.t
	c, err := metadata.LoadCluster(t.Context(), m)
	require.NoError(t, err)
	require.Equal(t, metadata.Cluster{FormatVersion: 1, Key: "key", Name: "n", Partitions: 2}, c)
	for p, want := range []struct{ members, target []string }{
		{[]string{"s1", "s2"}, []string{"s1", "s2", "s3"}},
		{[]string{"s2", "s3", "s4"}, []string{"s2", "s3", "s4"}},
	} {
		state, _, err := metadata.LoadPartition(t.Context(), m, txn.Partition(p))
		require.NoError(t, err)
		require.Equal(t, want.members, state.MemberNames())
		require.Equal(t, want.target, state.Target)
		for _, name := range want.target {
			all, err := r.client(name).Replicas(t.Context(), txn.Partition(p))
			require.NoError(t, err)
			require.Equal(t, state.Session, all[0].Promise.Promised)
			require.Greater(t, state.Session, all[0].Promise.Installed)
		}
	}
}

// dying is metadata whose user is killed before one of its writes.
type dying struct {
	metadata.Store
	writes atomic.Int64 // that still succeed
}

func (d *dying) Set(ctx context.Context, key string, value []byte, v metadata.Version) (metadata.Version, error) {
	if d.writes.Add(-1) < 0 {
		return v, errors.New("killed")
	}
	return d.Store.Set(ctx, key, value, v)
}

func TestRebuildCanBeInterrupted(t *testing.T) {
	for writes, finished := int64(0), false; !finished && !t.Failed(); writes++ {
		onRack(t, "", func(t *testing.T, r *rack) {
			r.usual()
			how := r.rebuild("s1", "s2", "s3", "s4")
			how.Lost = []string{"s9"} // so a promise that nobody knows would count as a loss
			m := &dying{Store: local.NewMemory()}
			m.writes.Store(writes)
			_, err := admin.RebuildMetadata(t.Context(), m, how)
			if finished = err == nil; !finished {
				require.ErrorContains(t, err, "run the command again")
				_, err = metadata.LoadCluster(t.Context(), m)
				require.ErrorIs(t, err, metadata.ErrNotFound)
			}
			done, err := admin.RebuildMetadata(t.Context(), m.Store, how)
			require.NoError(t, err)
			require.Equal(t, finished, done.Existed)
			require.Equal(t, 3, done.Replicas)
			r.requireRebuilt(m)
		})
	}
}

func TestRebuildRefuses(t *testing.T) {
	all := []string{"s1", "s2", "s3", "s4"}
	for name, c := range map[string]struct {
		before func(*rack, *admin.Rebuild)
		names  []string
		err    string
		loss   string // of partition 0
	}{
		"forgotten": {names: all[:3], err: "add --storage s4=s4:1, or --lost s4"},
		"silent":    {names: all, before: func(r *rack, _ *admin.Rebuild) { r.stop("s2") }, err: "add --lost s2"},
		"not lost":  {names: all, before: func(_ *rack, how *admin.Rebuild) { how.Lost = all[:1] }, err: "s1 answers"},
		"other cluster": {
			names: all, before: func(r *rack, _ *admin.Rebuild) { r.wipe("s3", "other") },
			err: `storage s3 at s3:1 belongs to the cluster with key "other", but storage s1 has "key"`,
		},
		"other key":      {names: all, before: func(_ *rack, how *admin.Rebuild) { how.ClusterKey = "k" }, err: `--cluster-key has "k"`},
		"other name":     {names: all, before: func(_ *rack, how *admin.Rebuild) { how.Storages[0].Name = "t1" }, err: "storage s1 answers at s1:1, not storage t1"},
		"few partitions": {names: all, before: func(_ *rack, how *admin.Rebuild) { how.Partitions = 1 }, err: "more than 1 partitions"},
		"whole partitions may be lost": {
			names: all[:1], before: func(_ *rack, how *admin.Rebuild) { how.Lost = all[1:] }, err: "say with --partitions",
		},
		"out of service": {
			names: all, before: func(r *rack, _ *admin.Rebuild) {
				require.NoError(r.t, r.client("s1").SetAvailable(r.t.Context(), 0, false))
			},
			err: "waltz storage availability on --storage s1:1 --partition 0",
		},
		"one lost and one wiped": {
			names: all[1:], before: func(r *rack, how *admin.Rebuild) { r.wipe("s2", ""); how.Lost = all[:1] },
			loss: "transactions after 1 may be lost",
		},
		"moved to a lost storage": {
			names: all[:3], loss: "a server has begun a session after session 5",
			before: func(r *rack, how *admin.Rebuild) {
				r.session(0, 9, "s4", map[string]txn.ID{"s1": txn.None, "s2": txn.None, "s4": 4})
				how.Lost = all[3:]
			},
		},
	} {
		onRack(t, name, func(t *testing.T, r *rack) {
			r.usual()
			m, how := &dying{Store: local.NewMemory()}, r.rebuild(c.names...)
			if c.before != nil {
				c.before(r, &how)
			}
			done, err := admin.RebuildMetadata(t.Context(), m, how)
			require.ErrorIs(t, err, admin.ErrRefused)
			require.ErrorContains(t, err, c.err)
			require.Zero(t, m.writes.Load(), "it has tried to write")
			if c.loss == "" {
				return
			}
			require.Contains(t, strings.Join(done.Partitions[0].Losses, "\n"), c.loss)
			require.Empty(t, done.Partitions[1].Losses)
			how.Accept = true
			done, err = admin.RebuildMetadata(t.Context(), m.Store, how)
			require.NoError(t, err)
			require.True(t, done.Done)
		})
	}
	onRack(t, "metadata of another cluster", func(t *testing.T, r *rack) {
		r.usual()
		_, err := admin.RebuildMetadata(t.Context(), create(t, admin.Founding{Partitions: 1, Storages: storages(all...)}).Metadata, r.rebuild(all...))
		require.ErrorContains(t, err, "this metadata has another cluster")
	})
}

// remove removes the replica of partition 0 from a storage, as the command does.
func (r *rack) remove(name string) error {
	one := admin.OneReplica{Storage: r.client(name), Others: r.clients()}
	announced, err := one.Release(r.t.Context())
	if err != nil {
		return err
	}
	return one.Storage.RemoveReplica(r.t.Context(), 0, 0, false, announced)
}

func TestNeededReplicasStay(t *testing.T) {
	three := map[string]txn.ID{"s1": 3, "s2": 3, "s3": 3}
	onRack(t, "one after the other, after restarts", func(t *testing.T, r *rack) {
		r.session(0, 5, "s1,s2,s3", three)
		for name := range three {
			r.stop(name)
			r.start(name, "")
		}
		require.NoError(t, r.remove("s1"))
		require.ErrorContains(t, r.remove("s2"), "needs 2 of its members s1,s2,s3, and 1 would be left: storage s1 has no replica")
		r.session(0, 5, "s1,s2,s3", map[string]txn.ID{"s1": 3})
		require.NoError(t, r.remove("s3"), "s2 is not leaving any more")
	})
	onRack(t, "another is down", func(t *testing.T, r *rack) {
		r.session(0, 5, "s1,s2,s3", three)
		r.stop("s3")
		require.ErrorContains(t, r.remove("s1"), "storage s3 does not answer")
	})
	onRack(t, "moved away", func(t *testing.T, r *rack) {
		r.session(0, 5, "s1,s2,s3", three)
		r.session(0, 6, "s4", map[string]txn.ID{"s4": 4})
		for name := range three {
			require.NoError(t, r.remove(name))
		}
		require.ErrorIs(t, r.remove("s4"), admin.ErrNeeded)
	})
	onRack(t, "all at once", func(t *testing.T, r *rack) {
		for id := range txn.SessionID(10) {
			r.session(0, id+1, "s1,s2,s3", three)
			var removed atomic.Int64
			var wg sync.WaitGroup
			for name := range three {
				wg.Go(func() {
					if err := r.remove(name); !errors.Is(err, admin.ErrNeeded) {
						removed.Add(1)
					}
				})
			}
			wg.Wait()
			require.LessOrEqual(t, removed.Load(), int64(1))
		}
	})
	onRack(t, "a command that hangs", func(t *testing.T, r *rack) {
		r.session(0, 5, "s1,s2,s3", three)
		hangs := admin.OneReplica{Storage: r.client("s1"), Others: r.clients()}
		announced, err := hangs.Release(t.Context())
		require.NoError(t, err)
		require.ErrorContains(t, r.remove("s2"), "storage s1 is being removed or reset")
		time.Sleep(time.Minute)
		require.NoError(t, r.remove("s2"))
		require.ErrorContains(t, hangs.Storage.RemoveReplica(t.Context(), 0, 0, false, announced), "too old")
		_, _, err = hangs.Storage.ResetAnnounced(t.Context(), 0, 0, false, announced)
		require.ErrorContains(t, err, "too old")
	})
}
