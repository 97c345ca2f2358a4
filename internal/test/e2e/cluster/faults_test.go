package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const patience = 60 * time.Second

// sized returns the number for the short form of the tests, or with WALTZ_SOAK=1 the
// number for the long form.
func sized(test, soak int) int { return testrun.Size(test, test, soak) }

// start starts a cluster under load.
func start(t *testing.T, o cluster.Options) (*cluster.Cluster, *cluster.Model) {
	t.Helper()
	if o.Storage == nil {
		o.Storage = cluster.Small
	}
	if os.Getenv("WALTZ_TEST_LOG") != "" {
		o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	c := cluster.New(t, o)
	c.StartServer()
	m := c.Contend(8, 200, 16)
	c.Whole(patience)
	m.Progress(200, patience)
	return c, m
}

// After these faults, a replica is lost until it is filled again.
const (
	wiped  = "disk is wiped"
	closed = "journal is damaged while the storage is down"
)

// faults are faults of a cluster with three storages. Each function causes a fault and
// ends it before it returns.
var faults = map[string]func(*testing.T, *cluster.Cluster, *cluster.Model, *rand.Rand){
	"storage loses what was not synced": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Crash(r.Uint64())
		m.Progress(100, patience)
		s.Start()
	},
	"all storages crash": func(_ *testing.T, c *cluster.Cluster, _ *cluster.Model, r *rand.Rand) {
		for _, s := range c.Storages {
			s.Crash(r.Uint64())
		}
		for _, s := range c.Storages {
			s.Start()
		}
	},
	"storage is killed": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Kill()
		m.Progress(100, patience)
		s.Start()
	},
	"storage is stopped": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Stop()
		m.Progress(100, patience)
		s.Start()
	},
	"storage is restarted at once": func(_ *testing.T, c *cluster.Cluster, _ *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Restart(r.Uint64())
	},
	"link breaks": func(_ *testing.T, c *cluster.Cluster, _ *cluster.Model, r *rand.Rand) {
		for _, l := range anyStorage(c, r).Links() {
			l.Break()
		}
	},
	"link is cut": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Cut()
		m.Progress(100, patience)
		s.Mend()
	},
	"link is held up": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Hold()
		m.Progress(100, patience)
		s.Mend()
	},
	"disk is slow": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Slow(50 * time.Millisecond)
		m.Progress(300, patience)
		s.Slow(0)
	},
	wiped: func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Stop()
		s.Wipe()
		m.Progress(50, patience)
		s.Start()
	},
	"disk is full": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Fill()
		m.Progress(600, patience)
		s.Empty()
	},
	"majority is down": func(_ *testing.T, c *cluster.Cluster, _ *cluster.Model, r *rand.Rand) {
		down := r.IntN(3)
		for i, s := range c.Storages {
			if i != down {
				s.Crash(r.Uint64())
			}
		}
		<-time.After(time.Duration(r.IntN(50)) * time.Millisecond) // a random time, for variety
		for i, s := range c.Storages {
			if i != down {
				s.Start()
			}
		}
	},
	"two disks are full": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		full := twoStorages(c, r)
		for _, s := range full {
			s.Fill()
		}
		idle(m)
		for _, s := range full {
			s.Empty()
		}
	},
	"two disks are full when server and storages are replaced": func(t *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		full := twoStorages(c, r)
		for _, s := range full {
			s.Fill()
		}
		idle(m)
		c.Front().Kill()
		for _, s := range full {
			if r.IntN(2) == 0 {
				s.Kill()
				s.Fill()
				startFull(t, s)
			}
		}
		c.StartServer()
		<-time.After(time.Duration(r.IntN(50)) * time.Millisecond) // a random time, for variety
		for _, s := range full {
			if s.Empty(); !s.Running() {
				s.Start()
			}
		}
	},
	"sync fails": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		failSync(s, r)
		s.StopsForGood(patience)
		m.Progress(50, patience)
		comeBack(s, m, r)
	},
	"sync fails on all disks": func(t *testing.T, c *cluster.Cluster, _ *cluster.Model, r *rand.Rand) {
		for _, s := range c.Storages {
			s.FailSync(vfs.OpDatasync, "*.journal", r.IntN(10))
		}
		require.Eventually(t, func() bool { // after two failures there are no more appends
			failed := slices.DeleteFunc(slices.Clone(c.Storages), func(s *cluster.Storage) bool { return s.Host().Err() == nil })
			return len(failed) >= 2
		}, patience, time.Millisecond)
		for _, s := range c.Storages {
			comeBack(s, nil, r)
		}
	},
	"segment is damaged while the storage is down": func(t *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Kill()
		s.Damage(0)
		m.Progress(50, patience)
		s.Start()
		repair(t, c, m, s)
	},
	closed: func(t *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Kill()
		s.DamageJournal()
		m.Progress(50, patience)
		s.Start()
		repair(t, c, m, s)
	},
	"metadata fails": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		sound(c, m) // only opening a session needs the metadata, so appends can go on
		c.Suffer(anyOutage(r))
		m.Progress(100, patience)
		c.Suffer(cluster.NoOutage)
	},
	"metadata fails while a storage is away": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		sound(c, m)
		c.Suffer(anyOutage(r))
		s := anyStorage(c, r)
		s.Crash(r.Uint64())
		m.Progress(50, patience)
		s.Start() // it does not count, because the metadata can't record it
		m.Progress(50, patience)
		c.Suffer(cluster.NoOutage)
	},
	"metadata fails while the server is replaced": func(_ *testing.T, c *cluster.Cluster, _ *cluster.Model, r *rand.Rand) {
		c.Suffer(anyOutage(r))
		c.Front().Kill()
		c.StartServer()
		if r.IntN(2) == 0 {
			anyStorage(c, r).Restart(r.Uint64())
		}
		<-time.After(time.Duration(r.IntN(50)) * time.Millisecond) // a random time, for variety
		c.Suffer(cluster.NoOutage)
	},
	"server has lost the metadata and is replaced": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		old := c.Front()
		old.Metadata.Suffer(anyOutage(r))
		c.StartServer()                                            // the old server can learn of this only from the storages
		<-time.After(time.Duration(r.IntN(50)) * time.Millisecond) // a random time, for variety
		old.Clients.Break()
		m.Progress(50, patience)
		old.Metadata.Suffer(cluster.NoOutage)
		m.Progress(20, patience)
		old.Kill()
	},
	"server is killed": func(_ *testing.T, c *cluster.Cluster, _ *cluster.Model, _ *rand.Rand) {
		c.Front().Kill()
		c.StartServer()
	},
	"rival takes over": func(t *testing.T, c *cluster.Cluster, m *cluster.Model, _ *rand.Rand) {
		rival(t, c, m)
	},
	"rival takes over with a storage down": func(t *testing.T, c *cluster.Cluster, m *cluster.Model, r *rand.Rand) {
		s := anyStorage(c, r)
		s.Crash(r.Uint64())
		rival(t, c, m)
		s.Start()
	},
	"server is cut off and replaced": func(_ *testing.T, c *cluster.Cluster, m *cluster.Model, _ *rand.Rand) {
		old := c.Front()
		old.Hold()
		c.StartServer()
		old.Clients.Break()
		m.Progress(50, patience)
		old.Kill()
	},
}

// sound waits until all storages are members that count. A storage may have restarted
// without the server's notice. So sound first waits until a new append is on every
// storage.
func sound(c *cluster.Cluster, m *cluster.Model) {
	for p := range m.Partitions() {
		from := m.High(p)
		for m.High(p) == from {
			m.Progress(1, patience)
		}
		c.Equal(p, m.High(p), patience)
	}
	c.Whole(patience)
}

func anyOutage(r *rand.Rand) cluster.Outage {
	return []cluster.Outage{cluster.Failing, cluster.Hanging, cluster.Mute}[r.IntN(3)]
}

// failSync makes one of the storage's next syncs fail. It is a sync of the journal, or
// one that a checkpoint needs before it frees journal files.
func failSync(s *cluster.Storage, r *rand.Rand) {
	switch r.IntN(3) {
	case 0:
		s.FailSync(vfs.OpDatasync, "*.journal", r.IntN(50))
	case 1:
		s.FailSync(vfs.OpDatasync, "*.seg", 0)
		s.FailSync(vfs.OpSync, "*.seg", 0)
	case 2:
		s.FailSync(vfs.OpSyncDir, "", 0)
	}
}

// comeBack restarts a storage after a failed sync. Its machine restarts too, so that only
// durable data is left. Sometimes, comeBack first restarts only the process. The machine
// then still shows data that is not durable.
func comeBack(s *cluster.Storage, m *cluster.Model, r *rand.Rand) {
	if m != nil && r.IntN(2) == 0 {
		s.Kill()
		s.Start()
		m.Progress(50, patience)
	}
	s.Restart(r.Uint64())
}

// idle waits until there are no new appends for a while. It also returns after 5,000
// appends, which are more than full disks can take.
func idle(m *cluster.Model) {
	for before, from := -1, m.Acked(); before != m.Acked() && m.Acked() < from+5000; {
		before = m.Acked()
		<-time.After(50 * time.Millisecond) // the exact time does not matter
	}
}

// repair repairs a storage. It tries again until that succeeds.
func repair(t *testing.T, c *cluster.Cluster, m *cluster.Model, s *cluster.Storage) {
	t.Helper()
	began, err := time.Now(), s.Repair(c, m)
	for ; err != nil && time.Since(began) < patience; err = s.Repair(c, m) {
		<-time.After(10 * time.Millisecond)
	}
	require.NoError(t, err)
}

// startFull starts a storage on a full disk. If the start needs room, it must fail with
// an error that says what to do.
func startFull(t *testing.T, s *cluster.Storage) {
	if err := s.TryStart(); err != nil {
		require.ErrorIs(t, err, storage.ErrFull)
		require.ErrorContains(t, err, "make room and start it again")
	}
}

func twoStorages(c *cluster.Cluster, r *rand.Rand) []*cluster.Storage {
	not := r.IntN(len(c.Storages))
	return slices.Delete(slices.Clone(c.Storages), not, not+1)
}

func anyStorage(c *cluster.Cluster, r *rand.Rand) *cluster.Storage {
	return c.Storages[r.IntN(len(c.Storages))]
}

// rival starts a server that takes over from a running one. Meanwhile it asks the old
// server for the high-water mark again and again. The old server may fail to answer. But
// it must not answer with less than was acknowledged before the question (I8).
func rival(t *testing.T, c *cluster.Cluster, m *cluster.Model) {
	old := c.Front()
	conn, err := grpc.NewClient("passthrough:///old", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(old.Clients.Dial))
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	stale := clientpb.NewWaltzClient(conn)
	c.StartServer()
	asking := time.Now()
	for i := 0; time.Since(asking) < 100*time.Millisecond; i++ {
		if i == 3 {
			old.Clients.Break() // so that clients connect to the new server
		}
		before := m.High(0)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		answer, err := stale.HighWaterMark(ctx, &clientpb.HighWaterMarkRequest{})
		cancel()
		require.True(t, err != nil || txn.ID(answer.GetHighWaterMark()) >= before, "%d was acknowledged, a stale server says %v", before, answer)
	}
	old.Kill()
}

// TestFault tests each fault alone. Clients must notice only a delay, and in the end all
// replicas must be equal.
func TestFault(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, m := start(t, cluster.Options{})
			r := rand.New(rand.NewPCG(1, uint64(len(name))))
			for range sized(1, 20) {
				fault(t, c, m, r)
				m.Progress(100, patience)
				c.Whole(patience)
			}
			m.Judge(patience)
		})
	}
}

// TestFaults causes random faults one after the other, often before the cluster has
// recovered from the last one.
func TestFaults(t *testing.T) {
	// With t.Parallel, each subtest would keep its disks in memory until the last one has ended.
	var running errgroup.Group
	running.SetLimit(2)
	for seed := range uint64(sized(2, 100)) {
		running.Go(func() error {
			t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { randomFaults(t, seed) })
			return nil
		})
	}
	require.NoError(t, running.Wait())
}

func randomFaults(t *testing.T, seed uint64) {
	names := slices.Sorted(maps.Keys(faults))
	c, m := start(t, cluster.Options{Partitions: 3})
	r := rand.New(rand.NewPCG(seed, 4))
	for range sized(5, 40) {
		name := names[r.IntN(len(names))]
		t.Log(name)
		faults[name](t, c, m, r)
		m.Progress(20, patience)
		if name == wiped || name == closed || r.IntN(3) == 0 { // a wiped disk is lost until it is filled again, and the next fault may lose another one
			sound(c, m)
		}
	}
	m.Progress(100, patience)
	m.Judge(patience)
}

// When all disks are full, appends wait and reads go on. When there is room again,
// everything goes on by itself.
func TestAllDisksFull(t *testing.T) {
	t.Parallel()
	c, m := start(t, cluster.Options{})
	for _, s := range c.Storages {
		s.Fill()
	}
	require.Eventually(t, func() bool { return c.Front().Stats().Partitions[0].Stalled }, patience, time.Millisecond)
	client := c.Dial()
	high, err := client.HighWaterMark(t.Context(), 0)
	require.NoError(t, err)
	_, err = client.Fetch(t.Context(), 0, []waltz.ID{0, high})
	require.NoError(t, err)
	for _, s := range c.Storages {
		s.Empty()
	}
	m.Progress(100, patience)
	m.Judge(patience)
}

// If records are damaged on one storage, reads and copies use another one. The log and
// the status name the command that repairs the damage.
func TestDamagedRange(t *testing.T) {
	t.Parallel()
	said := &remedies{}
	c, m := start(t, cluster.Options{Logger: slog.New(said)})
	m.Progress(1000, patience)
	require.Eventually(t, func() bool { return c.Storages[0].Damage(0) }, patience, time.Millisecond)
	client := c.Dial()
	high, err := client.HighWaterMark(t.Context(), 0)
	require.NoError(t, err)
	for range 4 {
		n := txn.ID(0)
		for r, err := range client.Read(t.Context(), 0, 0, high) {
			require.NoError(t, err)
			require.Equal(t, n, r.ID)
			n++
		}
	}
	c.Storages[2].Stop()
	c.Storages[2].Wipe()
	c.Storages[2].Start()
	c.Whole(patience)
	m.Progress(50, patience)
	m.Halt()
	high = m.High(0)
	for _, s := range c.Storages[1:] { // a majority has everything, and the third one follows
		require.Eventually(t, func() bool { l, err := s.Last(0); return err == nil && l >= high }, patience, time.Millisecond)
	}
	good, err := c.Storages[1].Records(t.Context(), 0, high)
	require.NoError(t, err)
	filled, err := c.Storages[2].Records(t.Context(), 0, high)
	require.NoError(t, err)
	require.True(t, string(good) == string(filled))
	_, err = c.Storages[0].Records(t.Context(), 0, high)
	require.Error(t, err, "nothing was damaged")

	_, err = c.Storages[0].Host().Storage().Scrub(t.Context())
	require.NoError(t, err)
	require.Contains(t, strings.Join(said.all(), "\n"), "run waltz cluster status")
	require.Eventually(t, func() bool { return problem(t, c, 2) == "" }, patience, time.Millisecond, "the server counts the filled replica")
	require.Regexp(t, `^records \d+ to \d+ are damaged: waltz storage repair --storage s1:1 --partition 0 --source s2:1,s3:1$`, problem(t, c, 0))
	repair(t, c, m, c.Storages[0])
	require.Empty(t, problem(t, c, 0))
	m.Judge(patience)
}

// The partition's server repairs damaged records from the other storages while appends go
// on. Nobody has to do anything.
func TestDamageIsHealed(t *testing.T) {
	t.Parallel()
	said := &remedies{}
	c, m := start(t, cluster.Options{Logger: slog.New(said), Server: func(o *server.Options) { o.HealEvery = 10 * time.Millisecond }})
	m.Progress(1000, patience)
	damaged := c.Storages[0]
	require.Eventually(t, func() bool { return damaged.Damage(0) }, patience, time.Millisecond)
	_, err := damaged.Host().Storage().Scrub(t.Context())
	require.NoError(t, err)
	require.Contains(t, strings.Join(said.all(), "\n"), "the server repairs this one", "the damage was found, perhaps repaired already")
	m.Progress(50, patience)
	require.Eventually(t, func() bool { return problem(t, c, 0) == "" }, patience, 10*time.Millisecond)
	report, err := damaged.Host().Storage().Scrub(t.Context())
	require.NoError(t, err)
	require.Empty(t, report.Damage)
	m.Judge(patience)
}

// A replica with a damaged journal takes no part until it is reset. The log and the
// status name the command that resets it.
func TestDamagedJournal(t *testing.T) {
	t.Parallel()
	said := &remedies{}
	c, m := start(t, cluster.Options{Logger: slog.New(said), Storage: func(o *storage.Options) {
		cluster.Small(o)
		o.JournalFileBytes = 8 << 20 // the first file stays, and the damage hits a write batch in its middle
	}})
	require.Eventually(t, func() bool {
		s := c.Storages[0].Host().Storage()
		return s != nil && s.Stats().Journal.Groups > 20
	}, patience, time.Millisecond)
	c.Storages[0].Kill()
	require.True(t, c.Storages[0].DamageJournal())
	c.Storages[0].Start()
	m.Progress(50, patience)
	require.Eventually(t, func() bool {
		return problem(t, c, 0) == "its journal is damaged, so it can't take part: waltz storage reset --storage s1:1 --partition 0 --keep"
	}, patience, 10*time.Millisecond)
	require.Contains(t, strings.Join(said.all(), "\n"), "waltz cluster status names the command")
	repair(t, c, m, c.Storages[0])
	c.Whole(patience)
	require.Empty(t, problem(t, c, 0))
	m.Judge(patience)
}

// problem returns the problem of one replica, as the cluster's status shows it.
func problem(t *testing.T, c *cluster.Cluster, storage int) string {
	t.Helper()
	st, err := c.Operate().Status(t.Context(), nil)
	require.NoError(t, err)
	return st.States[0].Replicas[storage].Problem
}

// remedies is a log handler that collects the remedies in log lines.
type remedies struct {
	mu   sync.Mutex
	said []string
}

func (r *remedies) Enabled(context.Context, slog.Level) bool { return true }
func (r *remedies) WithAttrs([]slog.Attr) slog.Handler       { return r }
func (r *remedies) WithGroup(string) slog.Handler            { return r }
func (r *remedies) Handle(_ context.Context, rec slog.Record) error {
	rec.Attrs(func(a slog.Attr) bool {
		if a.Key == "remedy" {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.said = append(r.said, a.Value.String())
		}
		return true
	})
	return nil
}

func (r *remedies) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.said)
}
