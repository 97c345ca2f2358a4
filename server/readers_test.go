package server

import (
	"context"
	"net"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/proto/clientpb"
)

// overTCP serves a bundle on a port, since connections in memory can't be told apart. connect
// returns a new connection, whose streams take the least that HTTP/2 allows before they stall.
func (b *bundle) overTCP() (connect func() *grpc.ClientConn) {
	l, err := new(net.ListenConfig).Listen(b.ctx, "tcp", "127.0.0.1:0")
	require.NoError(b.t, err)
	g := grpc.NewServer(b.GRPCOptions()...)
	b.Register(g)
	var serving sync.WaitGroup
	serving.Go(func() { _ = g.Serve(l) })
	b.t.Cleanup(func() {
		g.Stop()
		serving.Wait()
	})
	return func() *grpc.ClientConn {
		conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
		require.NoError(b.t, err)
		b.t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
}

func heap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// Streams that take nothing stay within the budget, with what gRPC holds for them. Others are served.
func TestStalledReadersStayWithinTheBudget(t *testing.T) {
	const budget, count, recordBytes = 32 << 20, 16, 200 << 10
	for name, open := range map[string]func(context.Context, clientpb.WaltzClient) error{
		"feeds": func(ctx context.Context, c clientpb.WaltzClient) error {
			_, err := c.Subscribe(ctx, &clientpb.SubscribeRequest{HighWaterMark: -1})
			return err
		},
		"reads": func(ctx context.Context, c clientpb.WaltzClient) error {
			_, err := c.Read(ctx, &clientpb.ReadRequest{Last: count - 1, Ids: []int64{0, 1, 2, 3}})
			return err
		},
		"reads of one message": func(ctx context.Context, c clientpb.WaltzClient) error { // nothing is left for the handler to do
			_, err := c.Read(ctx, &clientpb.ReadRequest{Ids: []int64{0}})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			streams := 400
			if name == "feeds" {
				streams = testrun.Size(400, 10_000, 10_000)
			}
			b := start(t, 1, func(o *Options) { o.ReaderBytesMax, o.CacheBytesMax = budget, 1 }).ready()
			appends := b.stream()
			for i := range uint64(count) {
				large := tx(0, i)
				large.Data = make([]byte, recordBytes)
				_, refused := appends.append(large)
				require.Nil(t, refused)
			}
			connect, before := b.overTCP(), heap()
			stalled := connect()
			for range streams {
				require.NoError(t, open(b.ctx, clientpb.NewWaltzClient(stalled)))
			}
			require.Eventually(t, func() bool {
				s := b.readers.hot.Stats()
				return s.Waiting+int(s.Refused) >= streams-budget/4/recordBytes && s.Bytes > budget/8
			}, waitMax, tick)

			feed, err := clientpb.NewWaltzClient(connect()).Subscribe(b.ctx, &clientpb.SubscribeRequest{HighWaterMark: -1})
			require.NoError(t, err)
			for next := txn.ID(0); next < count; {
				m, err := feed.Recv()
				require.NoError(t, err)
				for _, r := range records(t, m.GetFrame()) {
					require.Equal(t, next, r.ID)
					next++
				}
			}
			const streamBytes = 16 << 10 // of both sides, without records
			grown := heap() - before
			t.Logf("%d streams take %d MiB", streams, grown>>20)
			require.Less(t, grown, budget/2+streams*streamBytes)

			require.NoError(t, stalled.Close())
			require.Eventually(t, func() bool { s := b.readers.hot.Stats(); return s.Bytes == 0 && s.Waiting == 0 }, waitMax, tick)
		})
	}
}

func TestOneConnectionLeavesSubscriptionsForOthers(t *testing.T) {
	b := start(t, 1, func(o *Options) { o.SubscribersMax = 100 }).ready()
	connect := b.overTCP()
	greedy := clientpb.NewWaltzClient(connect())
	for range 100 {
		_, err := greedy.Subscribe(b.ctx, &clientpb.SubscribeRequest{HighWaterMark: -1})
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return b.readers.hot.Stats().Refused == 19 }, waitMax, tick)
	feed, err := clientpb.NewWaltzClient(connect()).Subscribe(b.ctx, &clientpb.SubscribeRequest{HighWaterMark: -1})
	require.NoError(t, err)
	b.stream().append(tx(0, 1))
	m, err := feed.Recv()
	require.NoError(t, err)
	require.Len(t, records(t, m.GetFrame()), 1)
}

func TestBudgetHasRoomForTheLargestRecords(t *testing.T) {
	o, err := Options{ClusterKey: "key", Partitions: 1, DataBytesMax: 64 << 20}.withDefaults()
	require.Error(t, err, "it has no metadata, which does not matter here")
	r, err := newReaders(o)
	require.NoError(t, err)
	require.Greater(t, r.hot.Stats().BytesMax, 1<<30)
	o.ReaderBytesMax = 256 << 20
	_, err = newReaders(o)
	require.ErrorContains(t, err, "ReaderBytesMax")
}
