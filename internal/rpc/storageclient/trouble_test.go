package storageclient_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/storage/host"
)

func nowhere(context.Context, string) (net.Conn, error) { return nil, errors.New("nobody is there") }

// When a storage ends, all unanswered appends fail. The client finds its next start by
// itself. Answers from before do not count there.
func TestStorageThatComesBack(t *testing.T) {
	fs := vfs.NewMem()
	p := start(t, fs, nil)
	var now atomic.Pointer[process]
	now.Store(p)
	c := client(t, p, func(o *storageclient.Options) {
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return now.Load().dial(ctx, addr) }
	})
	l := open(t, c, 0, 1)
	got := newAnswers()
	require.NoError(t, c.TryAppend(l.message(3, 10), got.done))
	require.NoError(t, got.next(t).err)
	p.stop()
	require.NoError(t, c.TryAppend(l.message(3, 10), got.done))
	require.Error(t, got.next(t).err)

	now.Store(start(t, fs, nil))
	var promise session.Promise
	require.Eventually(t, func() (ok bool) {
		var err error
		promise, err = c.Open(t.Context(), session.Open{Session: 1})
		return err == nil
	}, giveUp, time.Millisecond)
	require.Equal(t, l.self.Incarnation, promise.Replica.Incarnation)
	require.NotEqual(t, l.self.Start, promise.Replica.Start)
	require.Equal(t, txn.ID(2), promise.Last)
	old := l.message(1, 10)
	old.PrevID = 2
	require.NoError(t, c.TryAppend(old, got.done))
	why, _ := session.Refused(got.next(t).err)
	require.Equal(t, session.Replaced, why)
	l.self, l.last, l.stamp = promise.Replica, 2, 1
	require.NoError(t, c.TryAppend(l.message(1, 10), got.done))
	require.Equal(t, txn.ID(3), got.next(t).Last)
}

// gRPC tries to connect less and less often. Reconnect does not wait for its next attempt.
func TestReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		p := start(t, fs, nil)
		var now atomic.Pointer[process]
		now.Store(p)
		c := client(t, p, func(o *storageclient.Options) {
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return now.Load().dial(ctx, addr) }
		})
		usable := func() error {
			_, err := c.Replicas(t.Context())
			_, other := c.Open(t.Context(), session.Open{Session: 1}) // it has another connection
			return errors.Join(err, other)
		}
		require.NoError(t, usable())
		p.stop()
		require.Error(t, usable())
		time.Sleep(time.Minute) // gRPC has tried many times

		began := time.Now()
		c.Reconnect(t.Context())
		require.Error(t, usable())
		now.Store(start(t, fs, nil))
		require.Error(t, usable())
		c.Reconnect(t.Context())
		require.NoError(t, usable())
		require.Zero(t, time.Since(began))
	})
}

// stuck is a file system whose datasyncs wait while mu is locked.
type stuck struct {
	vfs.FS
	mu sync.Mutex
}

// hang blocks all syncs until resume is called, or the test ends.
func (s *stuck) hang(t *testing.T) (resume func()) {
	s.mu.Lock()
	resume = sync.OnceFunc(s.mu.Unlock)
	t.Cleanup(resume)
	return resume
}

func (s *stuck) Create(name string) (vfs.File, error) {
	f, err := s.FS.Create(name)
	return &stuckFile{f, s}, err
}

func (s *stuck) Open(name string) (vfs.File, error) {
	f, err := s.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return &stuckFile{f, s}, nil
}

type stuckFile struct {
	vfs.File
	s *stuck
}

func (f *stuckFile) Datasync() error {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.File.Datasync()
}

// A storage whose disk hangs has as much waiting as is allowed. The next append is
// refused at once, and nothing of it is kept (I9).
func TestSlowStorageKeepsNobodyWaiting(t *testing.T) {
	fs := &stuck{FS: vfs.NewMem()}
	p := start(t, fs, func(o *host.Options) { o.Storage.QueueBytes = 64 << 10 })
	c := client(t, p, func(o *storageclient.Options) { o.QueueBytes = 256 << 10 })
	l := open(t, c, 0, 1)
	resume := fs.hang(t)
	got := newAnswers()
	given := 0
	for {
		before := *l
		err := c.TryAppend(l.message(1, 8<<10), got.done)
		if err != nil {
			require.ErrorIs(t, err, session.ErrBusy)
			*l = before
			break
		}
		given++
	}
	require.Greater(t, given, 20)
	require.LessOrEqual(t, given, 32)
	resume()
	for i := range given {
		a := got.next(t)
		require.NoError(t, a.err)
		require.GreaterOrEqual(t, a.Last, txn.ID(i))
	}
	require.NoError(t, c.TryAppend(l.message(1, 8<<10), got.done))
	require.NoError(t, got.next(t).err)
}

// A frame that is larger than the queue is still accepted.
func TestFrameLargerThanTheQueue(t *testing.T) {
	p := start(t, vfs.NewMem(), nil)
	c := client(t, p, func(o *storageclient.Options) { o.QueueBytes = 64 << 10 })
	l := open(t, c, 0, 1)
	got := newAnswers()
	require.NoError(t, c.TryAppend(l.message(1, 3<<20), got.done))
	require.NoError(t, got.next(t).err)
	f, err := c.Read(t.Context(), 0, 0, 0, 1)
	require.NoError(t, err)
	_, err = f.Check()
	require.NoError(t, err)
	require.Greater(t, len(f), 3<<20)
}

// The appends of each partition stay in order, whatever the others do.
func TestManyPartitionsInOneStream(t *testing.T) {
	p := start(t, vfs.NewMem(), nil)
	c := client(t, p, nil)
	const partitions, rounds = 20, 50
	var logs []*log
	got := make([]answers, partitions)
	for i := range partitions {
		logs = append(logs, open(t, c, txn.Partition(i), 1))
		got[i] = newAnswers()
	}
	for range rounds {
		for i, l := range logs {
			require.NoError(t, c.TryAppend(l.message(2, 50), got[i].done))
		}
	}
	for i := range partitions {
		last := txn.None
		for range rounds {
			a := got[i].next(t)
			require.NoError(t, a.err)
			require.GreaterOrEqual(t, a.Last, last)
			last = a.Last
		}
		require.Equal(t, txn.ID(2*rounds-1), last)
	}
	require.Less(t, p.host.Storage().Stats().Journal.Datasyncs, uint64(partitions*rounds), "they share syncs")
	all, err := c.Replicas(t.Context(), 3, 4)
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.Equal(t, txn.ID(2*rounds-1), all[1].Promise.Last)
}
