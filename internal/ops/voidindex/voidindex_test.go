package voidindex

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// indexed is a log with an index, whose searches are counted.
type indexed struct {
	t        *testing.T
	log      *embedded.Waltz
	client   *waltz.Client
	index    *Index
	searches atomic.Int64
}

func newIndexed(t *testing.T, dir string) *indexed {
	x := &indexed{t: t}
	x.open(dir, "127.0.0.1:0")
	t.Cleanup(x.close)

	count := func(ctx context.Context, d *grpc.StreamDesc, c *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
		if strings.HasSuffix(method, "/Subscribe") {
			x.searches.Add(1)
		}
		return open(ctx, d, c, method, o...)
	}
	var err error
	x.client, err = waltz.Dial(t.Context(), "waltz://"+x.log.Addr().String(), waltz.Options{GRPC: []grpc.DialOption{grpc.WithChainStreamInterceptor(count)}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, x.client.Close()) })
	x.index = New(x.client, notation.NewNames(x.client))
	return x
}

func (x *indexed) open(dir, address string) {
	var err error
	x.log, err = embedded.Open(x.t.Context(), embedded.Options{Dir: dir, Listen: address})
	require.NoError(x.t, err)
}

func (x *indexed) close() { require.NoError(x.t, x.log.Close(context.Background())) }

func (x *indexed) fill(n int) {
	for n > 0 {
		ids, err := x.client.AppendBatch(x.t.Context(), 0, make([]waltz.Transaction, min(n, 5000)))
		require.NoError(x.t, err)
		n -= len(ids)
	}
}

func (x *indexed) void(id waltz.ID) {
	found, err := x.client.Fetch(x.t.Context(), 0, []waltz.ID{id})
	require.NoError(x.t, err)
	require.NoError(x.t, x.client.DeclareKinds(x.t.Context(), void.Kind))
	_, err = x.client.Append(x.t.Context(), 0, void.Transaction(&found[0], "paid", "mistake", "ada"))
	require.NoError(x.t, err)
}

// expect checks which transactions the index calls void, and returns the number of searches that it has needed.
func (x *indexed) expect(first waltz.ID, want ...waltz.ID) (searches int) {
	x.t.Helper()
	x.searches.Store(0)
	found, err := x.index.From(x.t.Context(), 0, first)
	require.NoError(x.t, err)
	var got []waltz.ID
	for r := range found.All() {
		got = append(got, r.ID)
	}
	require.ElementsMatch(x.t, want, got)
	return int(x.searches.Load())
}

func TestEachTransactionIsSearchedAtMostOnce(t *testing.T) {
	x := newIndexed(t, t.TempDir())
	x.fill(10)
	require.Zero(t, x.expect(0), "the log has never had a record")

	x.void(3)
	x.fill(blockSize)
	x.void(blockSize)
	require.Equal(t, 1, x.expect(blockSize, blockSize), "the first block does not matter")
	require.Equal(t, 1, x.expect(0, 3, blockSize))
	require.Zero(t, x.expect(0, 3, blockSize))

	x.void(5)
	require.Equal(t, 1, x.expect(0, 3, 5, blockSize))
}

func TestARecordIsForgottenWithTheTailOfTheLog(t *testing.T) {
	dir, earlier := t.TempDir(), t.TempDir()
	x := newIndexed(t, dir)
	address := x.log.Addr().String()
	x.fill(2)
	x.close()
	require.NoError(t, os.CopyFS(earlier, os.DirFS(dir)))
	x.open(dir, address)
	x.void(0)
	x.expect(0, 0)

	x.close()
	x.open(earlier, address)
	x.void(1)
	x.fill(1)

	x.expect(0, 1)
}
