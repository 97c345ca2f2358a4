package backup

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// Embedded is a running embedded log.
type Embedded struct {
	Dial  func(context.Context, string) (net.Conn, error)
	Close func(context.Context) error
}

// OpenEmbedded is set by the external test package. Package embedded imports this package, so the
// tests here can't import it.
var OpenEmbedded func(ctx context.Context, files *vfs.Mem, partitions int, now func() time.Time) (*Embedded, error)

// testLog is an embedded log in memory. Its clients find it again after a restart.
type testLog struct {
	t          *testing.T
	partitions int
	running    atomic.Pointer[Embedded]
	files      *vfs.Mem
	client     *waltz.Client
	calls      atomic.Int64 // of clients from dial
	silent     atomic.Bool  // partition 1 answers no calls
	ahead      atomic.Int64 // of the server's clock, as a time.Duration
}

// withLog runs a test on a new log, with a clock that only moves while everything waits.
func withLog(t *testing.T, partitions int, test func(t *testing.T, l *testLog)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &testLog{t: t, partitions: partitions}
		l.start(vfs.NewMem())
		t.Cleanup(l.stop)
		l.client = l.dial()
		test(t, l)
	})
}

func (l *testLog) start(files *vfs.Mem) {
	w, err := OpenEmbedded(l.t.Context(), files, l.partitions, func() time.Time { return time.Now().Add(time.Duration(l.ahead.Load())) })
	require.NoError(l.t, err)
	l.files = files
	l.running.Store(w)
}

func (l *testLog) stop() { require.NoError(l.t, l.running.Load().Close(context.Background())) }

// copyFiles stops the log, copies its files, and starts it again.
func (l *testLog) copyFiles() *vfs.Mem {
	l.stop()
	defer l.start(l.files)
	return l.files.Clone()
}

func (l *testLog) dial(more ...grpc.DialOption) *waltz.Client {
	scheme := waltz.Scheme{Name: "test", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		return waltz.Transport{Addresses: []string{"log"}, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return l.running.Load().Dial(ctx, addr)
		}}, nil
	}}
	count := grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, in, out any, cc *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption) error {
		l.calls.Add(1)
		if r, ok := in.(interface{ GetPartition() int32 }); ok && r.GetPartition() == 1 && l.silent.Load() {
			<-ctx.Done()
		}
		return call(ctx, method, in, out, cc, o...)
	})
	c, err := waltz.Dial(l.t.Context(), "test://log", waltz.Options{Schemes: []waltz.Scheme{scheme}, GRPC: append(more, count)})
	require.NoError(l.t, err)
	l.t.Cleanup(func() { require.NoError(l.t, c.Close()) })
	return c
}

// append uses a new client, which knows nothing of an earlier history.
func (l *testLog) append(p waltz.Partition, n int) {
	c := l.dial()
	for i := range n {
		_, err := c.Append(l.t.Context(), p, waltz.Transaction{Header: 3, Data: fmt.Append(nil, "transaction ", i)})
		require.NoError(l.t, err)
	}
}

// recordsOf returns the bytes of each partition's records.
func recordsOf(t *testing.T, c *waltz.Client) []string {
	t.Helper()
	var all []string
	for p := range waltz.Partition(c.Partitions()) {
		mark, err := c.HighWaterMark(t.Context(), p)
		require.NoError(t, err)
		var b []byte
		require.NoError(t, c.CopyRecords(t.Context(), p, waltz.None, 0, mark, func(f record.Frame, _ record.Span) error {
			b = append(b, f...)
			return nil
		}))
		all = append(all, string(b))
	}
	return all
}

// follower is a running call of Run with Follow.
type follower struct {
	*Monitor
	stop  func() error
	ended chan struct{}
}

func follow(t *testing.T, c *waltz.Client, s Store, o Options) *follower {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	f := &follower{Monitor: NewMonitor(), ended: make(chan struct{})}
	o.Follow, o.Monitor = true, f.Monitor
	var err error
	go func() {
		defer close(f.ended)
		_, err = Run(ctx, c, s, o)
	}()
	f.stop = func() error {
		cancel()
		<-f.ended
		return err
	}
	t.Cleanup(func() { _ = f.stop() })
	return f
}

func TestRunAddsWhatIsNew(t *testing.T) {
	t.Parallel()
	withLog(t, 3, func(t *testing.T, l *testLog) {
		s := newMemory()
		l.append(0, 20)
		id, err := l.client.Append(t.Context(), 1, waltz.Transaction{Header: 7, Key: "key", Data: []byte("data")})
		require.NoError(t, err)
		require.NoError(t, l.client.DeclareKinds(t.Context(), "deposit"))
		result, err := Run(t.Context(), l.client, s, Options{})
		require.NoError(t, err)
		require.EqualValues(t, 21, result.Added.Records)
		require.Equal(t, Manifest{ClusterKey: l.client.LogID(), Name: "embedded", Partitions: 3, Kinds: []string{"deposit"}}, result.Manifest)
		require.Equal(t, recordsOf(t, l.client), contents(t, s))
		r, _ := record.Frame(contents(t, s)[1]).End()
		require.Equal(t, []any{id, txn.Header(7), "key", "data"}, []any{r.ID, r.Header, string(r.Key), string(r.Data)})
		require.NotZero(t, r.Request)

		l.copyFiles() // a restart gives new stamps, and loses nothing
		l.append(0, 2)
		result, err = Run(t.Context(), l.client, s, Options{})
		require.NoError(t, err)
		require.Equal(t, []int64{1, 2}, []int64{result.Added.Objects, result.Added.Records})
		require.Equal(t, recordsOf(t, l.client), contents(t, s))

		time.Sleep(time.Minute)
		result, err = Run(t.Context(), l.client, s, Options{})
		require.NoError(t, err)
		require.Zero(t, result.Added)
		idle, err := Open(t.Context(), s)
		require.NoError(t, err)
		require.Equal(t, txn.TimestampOf(time.Now()), idle.Complete())
	})
}

func TestRunGoesOnAfterAnEndAtAnyWrite(t *testing.T) {
	t.Parallel()
	withLog(t, 3, func(t *testing.T, l *testLog) {
		for p := range waltz.Partition(3) {
			l.append(p, 3)
		}
		want := recordsOf(t, l.client)
		for writes := 1; ; writes++ {
			s, left := newMemory(), writes
			s.after = func(string) error { // the write has happened, but nobody learns that
				if left--; left == 0 {
					return errDown
				}
				return nil
			}
			_, err := Run(t.Context(), l.client, s, Options{ObjectBytes: 1})
			if err == nil {
				require.Greater(t, writes, 6)
				return
			}
			require.ErrorIs(t, err, errDown)
			_, err = Run(t.Context(), l.client, s, Options{ObjectBytes: 1})
			require.NoError(t, err)
			require.Equal(t, want, contents(t, s))
		}
	})
}

// At each write of one backup, another one runs from start to end, and finds more transactions.
func TestAnotherBackupAtAnyWrite(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		l.append(0, 1)
		l.append(1, 1)
		for writes := 1; ; writes++ {
			s, left := newMemory(), writes
			s.before = func(string) error {
				if left--; left != 0 {
					return nil
				}
				l.append(1, 1)
				_, err := Run(t.Context(), l.client, s, Options{})
				return err
			}
			_, err := Run(t.Context(), l.client, s, Options{ObjectBytes: 1})
			require.NoError(t, err)
			require.Equal(t, recordsOf(t, l.client), contents(t, s))
			head, err := get(t.Context(), s, headName)
			require.NoError(t, err)
			require.Len(t, s.objects, int(head.Number)+1, "the head knows every object")
			if left > 0 {
				require.Greater(t, writes, 5)
				return
			}
		}
	})
}

func TestLogThatLostTransactionsIsRefused(t *testing.T) {
	t.Parallel()
	// Partition 0 loses 2 transactions, and then gets fewer, as many or more. Partition 1 loses nothing.
	for _, appended := range [][2]int{{0, 0}, {2, 0}, {5, 0}, {2, 1}} {
		t.Run(fmt.Sprint(appended), func(t *testing.T) {
			t.Parallel()
			withLog(t, 2, func(t *testing.T, l *testLog) {
				s := newMemory()
				l.append(0, 1)
				l.append(1, 1)
				old := l.copyFiles()
				l.append(0, 2)
				f := follow(t, l.dial(), s, Options{Interval: time.Minute})
				time.Sleep(30 * time.Second)
				want := recordsOf(t, l.client)
				l.stop()
				l.start(old)
				l.append(0, appended[0])
				l.append(1, appended[1])
				select {
				case <-f.ended:
				case <-time.After(2 * quietRounds * time.Minute):
					t.Fatal("the following backup has not noticed")
				}
				require.ErrorIs(t, f.stop(), ErrOtherHistory)
				_, err := Run(t.Context(), l.dial(), s, Options{})
				require.ErrorIs(t, err, ErrOtherHistory)
				require.ErrorContains(t, err, "partition 0")
				require.ErrorContains(t, err, "give it a new, empty destination")
				require.Equal(t, want, contents(t, s))
			})
		})
	}
}

func TestFollowIsLessThanTwoSecondsBehind(t *testing.T) {
	t.Parallel()
	partitions := testrun.Size(confirmMax+8, 4*confirmMax, 4*confirmMax)
	withLog(t, partitions, func(t *testing.T, l *testLog) {
		s := newMemory()
		slow := func(string) error { time.Sleep(150 * time.Millisecond); return nil }
		s.before = slow
		f := follow(t, l.client, s, Options{})
		time.Sleep(2 * time.Second)
		var checks sync.WaitGroup
		for i := range 15 {
			p := waltz.Partition(i * 5)
			l.append(p, 1)
			checks.Go(func() {
				time.Sleep(2*time.Second - 1)
				if r, err := Open(t.Context(), s); assert.NoError(t, err) {
					assert.EqualValues(t, 0, r.Ends[p].Last)
				}
			})
			time.Sleep(230 * time.Millisecond)
			require.Less(t, f.Status().Lag, 2*time.Second)
		}
		checks.Wait()
		require.LessOrEqual(t, f.Status().Added.Objects, int64(5), "one object a second, for all partitions")

		time.Sleep(time.Duration(partitions/confirmMax+1) * time.Second) // until a recovery point has the last append
		const idle = quietRounds
		s.locked(func() { s.gets, s.puts = 0, 0 })
		l.calls.Store(0)
		time.Sleep(idle * time.Second)
		s.locked(func() { require.Equal(t, []int{1, 1}, []int{s.gets, s.puts}) })
		require.LessOrEqual(t, l.calls.Load(), int64(idle*(confirmMax+2)+partitions))
		require.Less(t, f.Status().Lag, 2*time.Second)
		r, err := Open(t.Context(), s)
		require.NoError(t, err)
		require.Less(t, time.Since(r.Complete().Time()), time.Duration(quietRounds+partitions/confirmMax+2)*time.Second)

		l.append(3, 1)
		require.NoError(t, f.stop())
		require.Equal(t, recordsOf(t, l.client), contents(t, s), "a stop copies the rest")
	})
}

func TestFollowGoesOnThroughOutages(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := newMemory()
		f := follow(t, l.dial(), s, Options{})
		var hidden map[string][]byte
		outages := []struct{ begin, end func() }{
			{func() { s.locked(func() { s.down = true }); l.append(0, 2) }, func() { s.locked(func() { s.down = false }) }},
			{l.stop, func() { l.start(l.files) }},
			{ // the folder is unmounted
				func() { s.locked(func() { hidden, s.objects = s.objects, map[string][]byte{} }); l.append(0, 2) },
				func() { s.locked(func() { require.Empty(t, s.objects); s.objects = hidden }) },
			},
		}
		for _, outage := range outages {
			l.append(0, 1)
			time.Sleep(2500 * time.Millisecond)
			outage.begin()
			time.Sleep(time.Minute)
			require.GreaterOrEqual(t, f.Status().Lag, time.Minute)
			require.Error(t, f.Status().Trouble)
			outage.end()
			l.append(1, 1)
			time.Sleep(5 * time.Second)
			require.Less(t, f.Status().Lag, 2*time.Second)
			require.NoError(t, f.Status().Trouble)
			require.Equal(t, recordsOf(t, l.client), contents(t, s))
		}
		require.NoError(t, f.stop())
	})
}

func TestSilentPartitionHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := newMemory()
		l.append(0, 1)
		l.append(1, 1)
		f := follow(t, l.client, s, Options{})
		synctest.Wait()
		l.silent.Store(true)
		for stored := int64(3); stored < 15; stored++ {
			l.append(0, 1)
			time.Sleep(2*time.Second + 1)
			require.Equal(t, stored, f.Status().Stored)
		}
		require.Greater(t, f.Status().Lag, 20*time.Second)
		require.ErrorContains(t, f.Status().Trouble, "partition 1")
		r, err := Open(t.Context(), s)
		require.NoError(t, err)
		require.Greater(t, time.Since(r.Complete().Time()), 20*time.Second)
		l.silent.Store(false)
	})
}

func TestFollowEndsIfAnotherLogTakesTheAddress(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		f := follow(t, l.client, newMemory(), Options{})
		synctest.Wait()
		l.stop()
		l.start(vfs.NewMem())
		time.Sleep(time.Minute)
		require.ErrorIs(t, f.stop(), ErrOtherLog)
	})
}

func TestBusyLogIsCopiedMoreOften(t *testing.T) {
	t.Parallel()
	o := Options{Interval: time.Second, ObjectBytes: 4000}
	require.Equal(t, time.Second, o.nextPace(time.Second, 0))
	require.Equal(t, time.Second/4, o.nextPace(time.Second, 12000))
	require.Equal(t, time.Second/4, o.nextPace(time.Second/4, 3000))
	require.Equal(t, time.Second/8, o.nextPace(time.Second/4, 1<<30))
	require.Equal(t, time.Second, o.nextPace(time.Second/8, 10))
}

func TestFollowGivesUpIfTheStoreNeverWorked(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		_, err := Run(t.Context(), l.client, &memory{down: true}, Options{Follow: true})
		require.ErrorIs(t, err, errDown)
	})
}

func TestSlowStoreHoldsBackTheLog(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		const size = 300 << 10
		for range 8 {
			_, err := l.client.Append(t.Context(), 0, waltz.Transaction{Data: make([]byte, size)})
			require.NoError(t, err)
		}
		s := newMemory()
		s.before = func(string) error { time.Sleep(time.Minute); return nil } // longer than Timeout
		_, err := Run(t.Context(), l.client, s, Options{ObjectBytes: size})
		require.NoError(t, err)
		for name, data := range s.objects {
			require.Less(t, len(data), 2*size, name)
		}
		require.True(t, slices.Equal(recordsOf(t, l.client), contents(t, s)))
	})
}
