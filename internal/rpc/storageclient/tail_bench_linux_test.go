package storageclient_test

import (
	"context"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/storage/host"
)

// BenchmarkTail reads the last 64 MiB of a log of large transactions over TCP, as a server
// does before it opens a partition: with and without the data, in turns, from the page cache
// and from the disk. It also reports how much was sent.
func BenchmarkTail(b *testing.B) {
	const size, count = 30 << 10, 64 << 20 / (30 << 10)
	dir := b.TempDir()
	c := serveTCP(b, dir)
	l := open(b, c, 0, 1)
	got := newAnswers()
	for range count {
		require.NoError(b, c.TryAppend(l.message(1, size), got.done))
		require.NoError(b, got.next(b).err)
	}
	modes := []struct {
		name string
		read reader
		took time.Duration
		sent int64
	}{{name: "with-data", read: c.Read}, {name: "without-data", read: c.ReadWithoutData}}
	for _, cold := range []bool{false, true} {
		name := "cache=warm"
		if cold {
			name = "cache=cold"
		}
		b.Run(name, func(b *testing.B) {
			for i := range modes {
				modes[i].took, modes[i].sent = 0, 0
			}
			for b.Loop() {
				for i := range modes {
					if cold {
						evict(b, dir)
					}
					m, began := &modes[i], time.Now()
					m.sent += readInParts(b, m.read, l.last)
					m.took += time.Since(began)
				}
			}
			for _, m := range modes {
				b.ReportMetric(float64(m.took.Microseconds())/1e3/float64(b.N), m.name+"-ms")
				b.ReportMetric(float64(m.sent)/float64(b.N)/1e3, m.name+"-kB")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

type reader func(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error)

// readInParts reads four parts of a log at the same time. It returns how many bytes were
// sent.
func readInParts(b *testing.B, read reader, last txn.ID) int64 {
	b.Helper()
	const parts = 4
	var g errgroup.Group
	var sent atomic.Int64
	for i := range txn.ID(parts) {
		next, end := i*(last+1)/parts, (i+1)*(last+1)/parts-1
		g.Go(func() error {
			for next <= end {
				f, err := read(b.Context(), 0, next, end, 1<<20)
				if err != nil {
					return err
				}
				span, err := f.Check()
				if err != nil {
					return err
				}
				next = span.Last + 1
				sent.Add(int64(len(f)))
			}
			return nil
		})
	}
	require.NoError(b, g.Wait())
	return sent.Load()
}

// serveTCP serves a storage in a folder of the real disk, and returns a client.
func serveTCP(b *testing.B, dir string) *storageclient.Client {
	b.Helper()
	h, err := host.New(b.Context(), host.Options{Storage: storage.Options{FS: vfs.OS{}, Dir: dir, ScrubBytesPerSecond: -1}})
	require.NoError(b, err)
	server := grpc.NewServer(h.GRPCOptions()...)
	h.Register(server)
	on, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	done := make(chan error, 1)
	go func() { done <- server.Serve(on) }()
	c, err := storageclient.New(storageclient.Options{Address: on.Addr().String(), ClusterKey: cluster, CreateReplicas: true})
	require.NoError(b, err)
	b.Cleanup(func() {
		require.NoError(b, c.Close())
		require.NoError(b, h.Stop())
		server.Stop()
		require.NoError(b, <-done)
	})
	return c
}

// evict removes the files below a folder from the page cache.
func evict(b *testing.B, dir string) {
	b.Helper()
	require.NoError(b, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()                                     // only read
		if err := unix.Fdatasync(int(f.Fd())); err != nil { // only clean pages can be removed
			return err
		}
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}))
}
