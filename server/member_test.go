package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/server/internal/fakestore"
	"github.com/waltz-log/waltz/server/internal/partition"
)

// several is a cluster of servers with one metadata and fake logs. Only one store session of
// a log can be open at a time, and none with an older assignment, as with real storages.
type several struct {
	t    *testing.T
	ctx  context.Context
	meta *local.Store
	logs []*fakestore.Log
	all  map[string]*running

	mu          sync.Mutex
	generations []int64 // by partition; that of the session that opened last
}

type running struct {
	*Server
	client  clientpb.WaltzClient
	session *link
	stuck   atomic.Bool // it opens no sessions
	grpc    *grpc.Server
	conn    *grpc.ClientConn
	serving sync.WaitGroup
	once    sync.Once
}

// link is a server's connection to the metadata. It can be cut.
type link struct {
	metadata.Store
	tree atomic.Pointer[local.Store] // has the announced keys, which vanish when it is closed
	cut  atomic.Bool
}

var errCut = errors.New("the metadata does not answer")

func (l *link) Get(ctx context.Context, key string) ([]byte, metadata.Version, error) {
	if l.cut.Load() {
		return nil, 0, errCut
	}
	return l.Store.Get(ctx, key)
}

func (l *link) List(ctx context.Context, key string) ([]string, error) {
	if l.cut.Load() {
		return nil, errCut
	}
	return l.Store.List(ctx, key)
}

func (l *link) Set(ctx context.Context, key string, value []byte, v metadata.Version) (metadata.Version, error) {
	if l.cut.Load() {
		return 0, errCut
	}
	return l.Store.Set(ctx, key, value, v)
}

func (l *link) Announce(ctx context.Context, key string, value []byte, v metadata.Version) (<-chan struct{}, error) {
	if l.cut.Load() {
		return nil, errCut
	}
	return l.tree.Load().Announce(ctx, key, value, v)
}

func (l *link) Close() error { return l.tree.Load().Close() }

// cutOff cuts a server off from the metadata for so long that its entry vanishes.
func (s *running) cutOff() {
	s.session.cut.Store(true)
	_ = s.session.Close()
}

// reconnect ends that.
func (c *several) reconnect(s *running) {
	s.session.tree.Store(c.meta.Session())
	s.session.cut.Store(false)
}

func startSeveral(t *testing.T, partitions int, names ...string) *several {
	ctx, cancel := context.WithTimeout(context.Background(), 3*waitMax)
	c := &several{t: t, ctx: ctx, meta: local.NewMemory(), all: map[string]*running{}}
	for range partitions {
		c.logs = append(c.logs, fakestore.New())
	}
	c.generations = make([]int64, partitions)
	t.Cleanup(func() {
		for _, s := range c.all {
			s.kill()
		}
		require.NoError(t, c.meta.Close())
		cancel()
	})
	for _, name := range names {
		c.start(name)
	}
	return c
}

func (c *several) start(name string) *running {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(c.t, err)
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	s := &running{session: &link{Store: c.meta}}
	c.reconnect(s)
	s.Server, err = New(Options{
		ClusterKey: "key", Partitions: len(c.logs), Metadata: s.session, Storages: map[string]Storage{"none": nil},
		Name: name, Address: l.Addr().String(),
		ReopenFirst: time.Millisecond, ReopenMax: 10 * time.Millisecond,
		open: func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (partition.Session, error) {
			return c.open(ctx, s, p, committed)
		},
	})
	require.NoError(c.t, err)
	s.grpc = grpc.NewServer(s.GRPCOptions()...)
	s.Register(s.grpc)
	s.serving.Go(func() { _ = s.grpc.Serve(l) })
	s.conn, err = grpc.NewClient(l.Addr().String(), plain)
	require.NoError(c.t, err)
	s.client = clientpb.NewWaltzClient(s.conn)
	s.Start()
	c.all[name] = s
	return s
}

// open opens a store session, if the metadata answers and knows no later assignment.
func (c *several) open(ctx context.Context, s *running, p txn.Partition, committed func(txn.ID)) (partition.Session, error) {
	if s.session.cut.Load() || s.stuck.Load() {
		return nil, errCut
	}
	owned, err := s.partition(p)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if owned.generation.Load() < c.generations[p] {
		return nil, session.ErrReassigned
	}
	c.generations[p] = owned.generation.Load()
	return c.logs[p].Open(ctx, p, committed)
}

// stop ends a server as an operator does.
func (c *several) stop(name string) {
	require.NoError(c.t, c.all[name].Stop(c.ctx))
	c.kill(name)
}

func (c *several) kill(name string) {
	c.all[name].kill()
	delete(c.all, name)
}

// kill ends a server without telling anybody, except that its announced key vanishes.
func (s *running) kill() {
	s.once.Do(func() {
		s.grpc.Stop()
		s.serving.Wait()
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = s.Stop(ctx)
		_ = s.conn.Close()
		_ = s.session.Close()
	})
}

// owners waits until all partitions are open with these owners, and all servers say so.
func (c *several) owners(want ...string) {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		var addresses []string
		for p, name := range want {
			leader, owns := c.all[name].Leader(txn.Partition(p))
			require.True(t, owns && leader.Open, "%s owns partition %d", name, p)
			addresses = append(addresses, c.all[name].o.Address)
		}
		for name, s := range c.all {
			require.Equal(t, addresses, s.owners(), name)
		}
	}, waitMax, tick)
}

// Servers share the partitions. When one comes, it takes some over; when one is stopped or
// dies, the others take its partitions.
func TestServersShareThePartitions(t *testing.T) {
	c := startSeveral(t, 4, "a")
	c.owners("a", "a", "a", "a")
	c.start("b")
	c.owners("a", "a", "b", "b")
	a, err := metadata.ListServers(c.ctx, c.meta)
	require.NoError(t, err)
	require.Len(t, a, 2)

	c.stop("a") // the controller
	c.owners("b", "b", "b", "b")
	c.start("c")
	c.owners("b", "b", "c", "c")
	c.kill("b")
	c.owners("c", "c", "c", "c")
}

// A server that is cut off from the metadata serves on, although its entry has vanished. The others
// don't wait for it: they take what another one leaves behind, and what it can't open any more.
func TestCutOffFromMetadata(t *testing.T) {
	c := startSeveral(t, 3, "a")
	c.owners("a", "a", "a")
	c.start("b")
	c.owners("a", "a", "b")
	c.start("c")
	c.owners("a", "c", "b")
	sessions := c.logs[0].Sessions()
	a := c.all["a"] // the controller
	a.cutOff()
	delete(c.all, "a")
	t.Cleanup(a.kill)
	c.kill("b")
	c.opened(2, "c")
	leader, owns := a.Leader(0)
	require.True(t, owns && leader.Open)
	require.Equal(t, sessions, c.logs[0].Sessions(), "it was left alone")

	c.logs[0].End(0, nil)
	c.owners("c", "c", "c")
}

// opened waits until a server has a partition open.
func (c *several) opened(p txn.Partition, name string) {
	c.t.Helper()
	require.Eventually(c.t, func() bool { leader, owns := c.all[name].Leader(p); return owns && leader.Open }, waitMax, tick)
}

// A server whose name is taken gets no partitions. If it is the older one, since the metadata has
// forgotten its entry, it loses them to the other, and sends its clients there.
func TestTwoServersWithOneName(t *testing.T) {
	c := startSeveral(t, 2, "a")
	c.owners("a", "a")
	first := c.all["a"]
	second := c.start("a")
	require.ErrorIs(t, second.member.refresh(), metadata.ErrServerName)
	require.True(t, second.ownsNothing())
	require.Equal(t, []string{"", ""}, second.owners(), "it does not send clients to itself")
	require.NoError(t, first.Ready(c.ctx))
	t.Cleanup(first.kill)

	first.cutOff()
	c.owners("a", "a") // that is the second one now
	c.reconnect(first)
	require.Eventually(t, first.ownsNothing, waitMax, tick)
	require.Equal(t, second.owners(), first.owners())
	sessions := c.logs[0].Sessions()
	require.ErrorIs(t, first.member.refresh(), metadata.ErrServerName)
	require.Equal(t, sessions, c.logs[0].Sessions(), "they don't fight")
}

func TestAServerDoesNotJoinOneOfAnOldRelease(t *testing.T) {
	c := startSeveral(t, 1)
	old := c.meta.Session()
	entry := metadata.ServerEntry{Server: metadata.Server{Name: "old", Address: "127.0.0.1:1"}, Protocol: 5, Release: "v0.8.0"}
	_, err := metadata.AnnounceServerEntry(c.ctx, old, entry)
	require.NoError(t, err)

	s := c.start("a")

	require.ErrorIs(t, s.member.refresh(), peer.ErrTooOld)
	require.True(t, s.ownsNothing())
	listed, err := metadata.ListServers(c.ctx, c.meta)
	require.NoError(t, err)
	require.Equal(t, []metadata.Server{entry.Server}, listed)

	require.NoError(t, old.Close())
	c.owners("a")
}

// The metadata was away for so long that it has forgotten all servers. When it is back, the first
// one that is there again sees only itself. Nothing moves.
func TestAllEntriesAreForgotten(t *testing.T) {
	c := startSeveral(t, 4, "a")
	c.owners("a", "a", "a", "a")
	c.start("b")
	c.owners("a", "a", "b", "b")
	before, _, err := metadata.LoadAssignment(c.ctx, c.meta)
	require.NoError(t, err)
	for _, s := range c.all {
		s.cutOff()
	}
	for _, name := range []string{"b", "a"} {
		s := c.all[name]
		c.reconnect(s)
		require.Eventually(t, func() bool { return s.member.refresh() == nil }, waitMax, tick)
	}
	after, _, err := metadata.LoadAssignment(c.ctx, c.meta)
	require.NoError(t, err)
	require.Equal(t, before, after)
	c.owners("a", "a", "b", "b")
}

// The next owner dies after the last one has handed over. The partition finds another owner.
func TestNextOwnerDies(t *testing.T) {
	c := startSeveral(t, 2, "a")
	c.owners("a", "a")
	c.start("b").stuck.Store(true)
	require.Eventually(t, func() bool { _, owns := c.all["a"].Leader(1); return !owns }, waitMax, tick)
	c.kill("b")
	c.owners("a", "a")
}

// A server is stopped while it gets its first partitions. Nothing is left without an owner.
func TestStopDuringHandOver(t *testing.T) {
	c := startSeveral(t, 4, "b")
	for i := range 10 {
		s := c.start("a")
		if i%2 == 0 {
			require.Eventually(t, func() bool { return !s.ownsNothing() }, waitMax, tick)
		}
		c.stop("a")
		c.owners("b", "b", "b", "b")
	}
}

// A server is asked for a partition while it looks at the metadata. What it has read is out of date
// then, and it must not open the partition again.
func TestLateRefresh(t *testing.T) {
	c := startSeveral(t, 2, "a")
	c.owners("a", "a")
	a := c.all["a"]
	old, _, err := metadata.LoadAssignment(c.ctx, c.meta)
	require.NoError(t, err)
	seen := a.handOvers()
	c.start("b")
	c.owners("a", "b")
	a.member.apply(old, nil, seen)
	_, owns := a.Leader(1)
	require.False(t, owns)
	a.member.kick()
	c.owners("a", "b")
}

// Two servers can't reach each other, and each finds that nobody listens at the other's address.
// They don't take the partitions back and forth.
func TestServersCannotReachEachOther(t *testing.T) {
	c := startSeveral(t, 2, "a")
	c.owners("a", "a")
	nobody, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, nobody.Close())
	b := c.meta.Session() // it is announced at an address where nobody listens
	self := metadata.Server{Name: "b", Address: nobody.Addr().String()}
	_, err = metadata.AnnounceServer(c.ctx, b, self)
	require.NoError(t, err)
	takes := func() {
		now, version, err := metadata.LoadAssignment(c.ctx, b)
		require.NoError(t, err)
		next, changed := assign.Next(now, 2, []assign.Server{{Server: self}}) // it does not reach a
		if changed {
			_, err = metadata.SaveAssignment(c.ctx, b, next, version)
			require.NoError(t, err)
		}
	}
	require.NoError(t, c.all["a"].member.refresh())
	takes()
	require.NoError(t, c.all["a"].member.refresh())
	now, _, err := metadata.LoadAssignment(c.ctx, b)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"a", "b"}, []string{now.Partitions[0].Server, now.Partitions[1].Server}, "b has got partitions again, so it lives")
}

// A server is stopped while the metadata is away, so nobody can take its partitions. It does not wait
// until its time is up, and closes them in time.
func TestStopWithoutMetadata(t *testing.T) {
	c := startSeveral(t, 2, "a")
	c.owners("a", "a")
	c.start("b")
	c.owners("a", "b")
	c.all["b"].session.cut.Store(true)
	ctx, cancel := context.WithTimeout(c.ctx, leaveMax/2)
	defer cancel()
	require.NoError(t, c.all["b"].Stop(ctx))
	c.kill("b")
	c.owners("a", "a")
	c.start("b")
	c.owners("a", "b")
	c.all["b"].session.cut.Store(true)
	began := time.Now()
	c.stop("b")
	require.Less(t, time.Since(began), 2*leaveMax)
	c.owners("a", "a")
}

// A server that is stopped answers what is in flight, also while it hands the partition over.
func TestStopAnswersDuringHandOver(t *testing.T) {
	c := startSeveral(t, 1, "a")
	c.owners("a")
	a := c.all["a"]
	c.start("b")
	c.owners("a")
	require.NoError(t, a.member.refresh())
	stream, err := a.client.Append(c.ctx)
	require.NoError(t, err)
	c.logs[0].Hold(true)
	require.NoError(t, stream.Send(&clientpb.AppendRequest{Transactions: []*clientpb.Transaction{tx(0, 1)}}))
	require.Eventually(t, func() bool { return c.logs[0].InFlight() == 1 }, waitMax, tick)

	stopped := make(chan error, 1)
	go func() { stopped <- a.Stop(c.ctx) }()
	require.Eventually(t, func() bool {
		a.mu.RLock()
		defer a.mu.RUnlock()
		return a.mu.stopped
	}, waitMax, tick)
	require.NoError(t, a.streams.Running().Err(), "the stream stays for the answer")
	c.logs[0].Hold(false)
	require.NoError(t, <-stopped)
	answer, err := stream.Recv()
	require.NoError(t, err)
	require.Len(t, answer.GetCommitted(), 1)
}

// All servers have died, and others with new names start.
func TestNobodyIsLeft(t *testing.T) {
	c := startSeveral(t, 2, "a")
	c.owners("a", "a")
	c.start("b")
	c.owners("a", "b")
	c.kill("a")
	c.kill("b")
	c.start("c")
	c.owners("c", "c")
}

// Another cluster's server may get the address of one that has died. It is not taken for that one.
func TestServerOfAnotherCluster(t *testing.T) {
	c := startSeveral(t, 1, "a")
	c.owners("a")
	for key, ours := range map[string]bool{"key": true, "another": false} {
		p := newPeers(Options{Credentials: insecure.NewCredentials(), ClusterKey: key}, func() {})
		_, ok := p.answers(c.ctx, c.all["a"].o.Address)
		p.close()
		require.Equal(t, ours, ok, key)
	}
}
