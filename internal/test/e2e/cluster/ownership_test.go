package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/waltz"
)

// These tests run real servers, storages and clients in virtual time. So the pauses that they check
// are those of the time-outs, without the time that the work takes.

var names = []string{"a", "b", "c"}

// team has three servers, and a client that appends to all partitions. Each partition also has a
// client that only follows its feed.
type team struct {
	*cluster.Team
	c *cluster.Cluster
	t *testing.T

	mu   sync.Mutex
	last map[string]time.Time // when each writer and each feed last got something
	gap  time.Duration        // the longest time without that
}

// appendEvery is the pause between two appends to a partition.
const appendEvery = 100 * time.Millisecond

func withTeam(t *testing.T, partitions int, test func(*testing.T, *team)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := cluster.Options{Partitions: partitions, Storage: cluster.Small}
		if os.Getenv("WALTZ_TEST_LOG") != "" {
			o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
		}
		w := &team{c: cluster.New(t, o), t: t, last: map[string]time.Time{}}
		w.Team = w.c.Team()
		for _, name := range names { // one by one, so that the owners are the same in each run
			w.Start(name, nil)
			time.Sleep(400 * time.Millisecond)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		writer := w.Dial("a")
		for p := range waltz.Partition(partitions) {
			reader := w.Dial("a")
			running.Go(func() { w.write(ctx, writer, p) })
			running.Go(func() { w.follow(ctx, reader, p) })
		}
		w.pause(time.Second)
		test(t, w)
	})
}

// write appends the numbers from 0. Each must get itself as its ID (I1, I4).
func (w *team) write(ctx context.Context, c *waltz.Client, p waltz.Partition) {
	for n := 0; ; n++ {
		id, err := c.Append(ctx, p, waltz.Transaction{Data: []byte(strconv.Itoa(n))})
		if ctx.Err() != nil || !assert.NoError(w.t, err) || !assert.EqualValues(w.t, n, id) {
			return
		}
		w.got(fmt.Sprint("append ", p))
		time.Sleep(appendEvery)
	}
}

func (w *team) follow(ctx context.Context, c *waltz.Client, p waltz.Partition) {
	s, err := c.Subscribe(ctx, waltz.SubscribeOptions{Partition: p})
	if !assert.NoError(w.t, err) {
		return
	}
	defer func() { _ = s.Close() }()
	for n := 0; ; {
		b, err := s.Next(ctx, 0)
		if ctx.Err() != nil || !assert.NoError(w.t, err) {
			return
		}
		for _, tx := range b.Transactions {
			assert.Equal(w.t, strconv.Itoa(n), string(tx.Data), "I6")
			w.got(fmt.Sprint("feed ", p))
			n++
		}
	}
}

func (w *team) got(who string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last, ok := w.last[who]; ok {
		w.gap = max(w.gap, time.Since(last))
	}
	w.last[who] = time.Now()
}

// pause lets time pass, and returns the longest pause of any append or feed in it.
func (w *team) pause(d time.Duration) time.Duration {
	time.Sleep(d)
	w.mu.Lock()
	defer w.mu.Unlock()
	require.Len(w.t, w.last, 2*len(w.owners()), "all have begun")
	longest := w.gap
	for _, last := range w.last {
		longest = max(longest, time.Since(last))
	}
	w.gap = 0
	return longest
}

func (w *team) owners() (all []string) {
	for _, o := range w.Assignment().Partitions {
		all = append(all, o.Server)
	}
	return all
}

func (w *team) problems() map[string]string {
	entries, err := metadata.ListServerEntries(w.t.Context(), w.c.Meta)
	require.NoError(w.t, err)
	return assign.Problems(entries)
}

// steady checks that nothing moves and nobody waits.
func (w *team) steady(d time.Duration) {
	w.t.Helper()
	before := w.Assignment()
	require.Less(w.t, w.pause(d), 2*appendEvery)
	require.Equal(w.t, before, w.Assignment())
}

// inbound returns the links that end at a server's port.
func (w *team) inbound(name string) (links []*cluster.Link) {
	for _, from := range append(slices.Clone(names), cluster.Clients) {
		links = append(links, w.Link(from, name))
	}
	return links
}

// outbound returns the links from a server to the other servers and to the storages.
func (w *team) outbound(name string) []*cluster.Link {
	links := slices.Clone(w.Server(name).StorageLinks())
	for _, to := range names {
		links = append(links, w.Link(name, to))
	}
	return links
}

func each(links []*cluster.Link, do func(*cluster.Link)) {
	for _, l := range links {
		do(l)
	}
}

// A sick server loses its partitions in time, keeps none while it is sick, and gets its share back
// afterwards. Server a is the controller.
func TestSickServerLosesItsPartitions(t *testing.T) {
	hold, cut := (*cluster.Link).Hold, (*cluster.Link).Cut
	two := func(w *team, name string) []*cluster.Link { return w.Server(name).StorageLinks()[:2] }
	all := func(w *team, name string) []*cluster.Link { return slices.Concat(w.inbound(name), w.outbound(name)) }
	for i, fault := range []struct {
		name     string
		links    func(*team, string) []*cluster.Link
		do       func(*cluster.Link)
		metadata cluster.Outage
		pauseMax time.Duration
		problem  string
	}{
		{"black hole", all, hold, cluster.Hanging, 2700 * time.Millisecond, "get no answer from it"},
		{"port drops packets", (*team).inbound, hold, cluster.NoOutage, 2700 * time.Millisecond, "get no answer from it"},
		{"port resets connections", (*team).inbound, cut, cluster.NoOutage, 2700 * time.Millisecond, "get no answer from it"},
		{"two storages are silent", two, hold, cluster.NoOutage, 4 * time.Second, "storage nodes: s1, s2"},
		{"two storages refuse it", two, cut, cluster.NoOutage, 4 * time.Second, "has cut the link"},
		{"nothing gets out", (*team).outbound, hold, cluster.NoOutage, 4 * time.Second, "storage nodes: s1, s2, s3"},
	} {
		for _, sick := range names[:sized(1, 3)] {
			t.Run(fault.name+"/"+sick, func(t *testing.T) {
				if i%3 != 0 {
					testrun.Long(t)
				}
				withTeam(t, 3, func(t *testing.T, w *team) {
					links := fault.links(w, sick)
					each(links, fault.do)
					w.Server(sick).Metadata.Suffer(fault.metadata)
					require.Less(t, w.pause(5*time.Second), fault.pauseMax)
					require.NotContains(t, w.owners(), sick)
					w.steady(4 * time.Second)
					require.Contains(t, w.problems()[sick], fault.problem)
					require.Len(t, w.problems(), 1)

					each(links, (*cluster.Link).Mend)
					w.Server(sick).Metadata.Suffer(cluster.NoOutage)
					w.steady(2 * time.Second)
					require.Less(t, w.pause(5*time.Second), 500*time.Millisecond)
					require.ElementsMatch(t, names, w.owners())
				})
			})
		}
	}
}

// The client has never heard of another server from its address or as an owner.
func TestOnlyOwnerFreezes(t *testing.T) {
	withTeam(t, 1, func(t *testing.T, w *team) {
		owner := w.owners()[0]
		each(slices.Concat(w.inbound(owner), w.outbound(owner)), (*cluster.Link).Hold)
		w.Server(owner).Metadata.Suffer(cluster.Hanging)
		require.Less(t, w.pause(4*time.Second), 2700*time.Millisecond)
		w.Server(w.owners()[0]).Kill() // while the client is still closing its connection to the first
		require.Less(t, w.pause(2*time.Second), 1500*time.Millisecond)
		w.Expire(owner)
		w.steady(2 * time.Second)
		w.Server(owner).Kill()
	})
}

// A server does not escape its probation by losing its entry.
func TestProbationOutlastsTheEntry(t *testing.T) {
	testrun.Long(t)
	withTeam(t, 3, func(t *testing.T, w *team) {
		ctx := t.Context()
		each(w.inbound("c"), (*cluster.Link).Hold)
		w.pause(3 * time.Second)
		w.Server("c").Metadata.Suffer(cluster.Hanging)
		w.Expire("c")
		w.steady(2 * time.Second)
		again := w.c.Meta.Session() // as ZooKeeper's client does in its next session
		_, err := metadata.AnnounceServer(ctx, again, metadata.Server{Name: "c", Address: "c:1"})
		require.NoError(t, err)
		w.steady(2 * time.Second)
		w.Server("c").Kill()
	})
}

// A server comes back after a long time, and is stopped at once. Nobody has to wait for a connection
// to it, or fence it.
func TestHandOverAfterDowntime(t *testing.T) {
	testrun.Long(t)
	withTeam(t, 2, func(t *testing.T, w *team) {
		require.Equal(t, []string{"a", "b"}, w.owners())
		const name = "b"
		w.Server(name).Kill()
		w.pause(10 * time.Second)
		w.Server("c").Stop(t.Context())
		s := w.Start(name, nil)
		w.pause(time.Second)
		require.Contains(t, w.owners(), name)
		began := time.Now()
		s.Stop(t.Context())
		require.Less(t, time.Since(began), 100*time.Millisecond)
		require.Less(t, w.pause(time.Second), 300*time.Millisecond)
	})
}

// Disks that are slow are slow for every server.
func TestSlowDisksMoveNothing(t *testing.T) {
	testrun.Long(t)
	withTeam(t, 3, func(t *testing.T, w *team) {
		before := w.Assignment()
		slow := func(by time.Duration) {
			for _, s := range w.c.Storages {
				s.Slow(by)
			}
		}
		slow(time.Second)
		require.Less(t, w.pause(6*time.Second), 5*time.Second)
		slow(3 * time.Second) // longer than a storage may be silent
		w.pause(8 * time.Second)
		slow(0)
		w.pause(8 * time.Second)
		w.steady(time.Second)
		require.Equal(t, before, w.Assignment())
	})
}

// While a majority of the storages is down, the partitions don't ask the metadata again and again.
// They still open as soon as it is back.
func TestStorageOutageSparesTheMetadata(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := cluster.New(t, cluster.Options{Partitions: 96, Storage: cluster.Small})
		s := c.Team("a").Server("a")
		require.NoError(t, s.Ready(t.Context()))
		c.Storages[0].Stop()
		c.Storages[1].Stop()
		time.Sleep(6 * time.Second)
		before := s.Metadata.Reads()
		time.Sleep(8 * time.Second)
		require.Less(t, (s.Metadata.Reads()-before)/8, int64(200), "reads a second")
		c.Storages[0].Start()
		time.Sleep(3 * time.Second)
		require.NoError(t, s.Healthy())
	})
}

// The metadata refuses all changes, and only says that their outcome is unknown.
func TestRefusedAssignmentIsNotRepeatedAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var refused atomic.Int64
		s := cluster.New(t, cluster.Options{Storage: cluster.Small}).Team().Start("a", func(_ *cluster.Server, o *server.Options) {
			o.Metadata, o.Logger = refusing{o.Metadata, &refused}, slog.New(slog.NewTextHandler(&log, nil))
		})
		time.Sleep(10 * time.Second)
		s.Stop(t.Context())
		require.InDelta(t, 15, refused.Load(), 5)
		require.Equal(t, 1, strings.Count(log.String(), "level=WARN"), log.String())
		require.Contains(t, log.String(), "unknown outcome")
	})
}

type refusing struct {
	metadata.Store
	refused *atomic.Int64
}

func (r refusing) Set(context.Context, string, []byte, metadata.Version) (metadata.Version, error) {
	if r.refused.Add(1) > 1000 {
		return 0, metadata.ErrClosed // otherwise a busy loop would keep the time from passing
	}
	return 0, metadata.ErrUnknown
}

// The entries of the dead servers stay in the metadata all the time.
func TestServersAreKilledInARow(t *testing.T) {
	withTeam(t, 3, func(t *testing.T, w *team) {
		for i := range 9 {
			w.Server(names[i%3]).Kill()
			require.Less(t, w.pause(time.Duration(1+i)*200*time.Millisecond), 500*time.Millisecond)
			w.Start(names[i%3], nil)
			require.Less(t, w.pause(time.Duration(1+i%4)*100*time.Millisecond), 500*time.Millisecond)
		}
		for _, name := range names[:2] {
			w.Server(name).Kill()
			require.Less(t, w.pause(time.Second), 500*time.Millisecond)
		}
	})
}

// A server that could serve nothing takes nothing, although it would be the controller.
func TestMisconfiguredServerGetsNothing(t *testing.T) {
	testrun.Long(t)
	for name, fault := range map[string]struct {
		prepare func(*cluster.Server, *server.Options)
		says    string
	}{
		"storages refuse it": {
			func(s *cluster.Server, _ *server.Options) { each(s.StorageLinks(), (*cluster.Link).Cut) },
			"does not reach these storage nodes: s1, s2, s3",
		},
		"address of another server": {
			func(_ *cluster.Server, o *server.Options) { o.Address = "b:1" },
			`server "b" answers at this server's address b:1`,
		},
		"name and address of another server": {
			func(_ *cluster.Server, o *server.Options) { o.Name, o.Address = "b", "b:1" },
			`server "b" answers at this server's address b:1`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTeam(t, 4, func(t *testing.T, w *team) {
				s := w.Start("0", fault.prepare)
				w.steady(5 * time.Second)
				require.ErrorContains(t, s.Healthy(), fault.says)
			})
		})
	}
}

// No other server could do better, so no partition moves.
func TestNothingMovesInVain(t *testing.T) {
	testrun.Long(t)
	for name, fault := range map[string]func(*team) (repair func()){
		"two storages are silent": func(w *team) func() {
			each(slices.Concat(w.c.Storages[0].Links(), w.c.Storages[1].Links()), (*cluster.Link).Hold)
			return func() { w.c.Storages[0].Mend(); w.c.Storages[1].Mend() }
		},
		"two storages are down": func(w *team) func() {
			w.c.Storages[0].Stop()
			w.c.Storages[1].Stop()
			return func() { w.c.Storages[0].Start(); w.c.Storages[1].Start() }
		},
		"each server misses another storage": func(w *team) func() {
			for i, name := range names {
				w.Server(name).StorageLinks()[i].Hold()
			}
			return func() {
				for _, s := range w.c.Storages {
					s.Mend()
				}
			}
		},
		"one server does not reach another": func(w *team) func() {
			w.Link("b", "a").Hold()
			return w.Link("b", "a").Mend
		},
		"two servers don't reach each other": func(w *team) func() {
			both := []*cluster.Link{w.Link("a", "b"), w.Link("b", "a")}
			each(both, (*cluster.Link).Hold)
			return func() { each(both, (*cluster.Link).Mend) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTeam(t, 3, func(t *testing.T, w *team) {
				before := w.Assignment()
				repair := fault(w)
				w.pause(8 * time.Second)
				repair()
				w.pause(6 * time.Second)
				w.steady(time.Second)
				require.Equal(t, before, w.Assignment())
			})
		})
	}
}

// A server that is cut off from the metadata still names the old owners. The clients, which ask all
// servers in turn, don't go back to them.
func TestOldOwnersAreNotBelieved(t *testing.T) {
	testrun.Long(t)
	withTeam(t, 3, func(t *testing.T, w *team) {
		w.Server("b").Metadata.Suffer(cluster.Hanging)
		w.Expire("b")
		each(w.inbound("c"), (*cluster.Link).Hold)
		require.Less(t, w.pause(4*time.Second), 3*time.Second)
		w.steady(5 * time.Second)
		w.Server("b").Kill()
	})
}

// ZooKeeper comes back without any data. Nothing can move, but appends go on.
func TestAppendsGoOnWithEmptyMetadata(t *testing.T) {
	withTeam(t, 3, func(t *testing.T, w *team) {
		for _, key := range []string{"cluster", metadata.AssignmentKey, metadata.PartitionKey(0), metadata.PartitionKey(1), metadata.PartitionKey(2)} {
			_, version, err := w.c.Meta.Get(t.Context(), key)
			require.NoError(t, err)
			require.NoError(t, w.c.Meta.Delete(t.Context(), key, version))
		}
		time.Sleep(5 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		for who, last := range w.last {
			require.Less(t, max(w.gap, time.Since(last)), 2*appendEvery, who)
		}
		require.Empty(t, w.owners(), "the servers write no assignment into it")
	})
}
