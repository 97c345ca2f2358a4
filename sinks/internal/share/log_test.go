package share_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/sinks/internal/share"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// counted counts the open subscriptions.
type counted struct {
	applier.Log
	open atomic.Int64
}

type countedFeed struct {
	driver.Feed
	log  *counted
	once sync.Once
}

func (l *counted) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	f, err := l.Log.Subscribe(ctx, o)
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	return &countedFeed{Feed: f, log: l}, nil
}

func (f *countedFeed) Close() error {
	f.once.Do(func() { f.log.open.Add(-1) })
	return f.Feed.Close()
}

// Each follower gets all transactions with its headers, once and in order, whatever the others do.
// In the end they share one subscription.
func TestFollowers(t *testing.T) {
	const n = 3000
	log := waltztest.New(t, 1)
	upstream := &counted{Log: applier.FromClient(log.Client())}
	shared := share.New(upstream, []waltz.Header{1, 2, 3})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	var followers sync.WaitGroup
	for i, headers := range [][]waltz.Header{{1}, {1, 2}, {3}, {1, 2, 3}} {
		followers.Go(func() {
			for restarts := 0; restarts < 3; restarts++ { // each one ends and begins again halfway
				follow(ctx, t, shared, headers, waltz.ID(n*(restarts+1)/3-1), i)
			}
		})
	}
	for i := range n {
		log.Append(0, waltz.Transaction{Header: waltz.Header(1 + i%4), Data: fmt.Append(nil, i)})
	}
	followers.Wait()
	require.LessOrEqual(t, upstream.open.Load(), int64(1))
	require.NoError(t, shared.Close())
	require.Zero(t, upstream.open.Load())
}

// follow reads from the beginning to a mark, and checks everything that comes.
func follow(ctx context.Context, t *testing.T, log applier.Log, headers []waltz.Header, until waltz.ID, most int) {
	f, err := log.Subscribe(ctx, waltz.SubscribeOptions{Headers: headers})
	if err != nil {
		t.Error(err)
		return
	}
	wanted := map[waltz.Header]bool{}
	for _, h := range headers {
		wanted[h] = true
	}
	next := waltz.ID(0) // the next one that is wanted may be this one or later
	for mark := waltz.None; mark < until; {
		b, err := f.Next(ctx, 1+most*50)
		if err != nil {
			t.Error(err)
			return
		}
		if int(b.HighWaterMark-mark) != len(b.Transactions)+b.Omitted {
			t.Errorf("between %d and %d there are %d transactions and %d omitted ones", mark, b.HighWaterMark, len(b.Transactions), b.Omitted)
		}
		for _, c := range b.Transactions {
			for !wanted[waltz.Header(1+next%4)] {
				next++
			}
			if c.ID != next || string(c.Data) != fmt.Sprint(next) {
				t.Errorf("got %d with %q, want %d", c.ID, c.Data, next)
				return
			}
			next++
		}
		mark = b.HighWaterMark
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

func TestALostTailIsNotShared(t *testing.T) {
	log := memlog.New("log", 1)
	shared := share.New(log, nil)
	defer shared.Close()
	follow := func(data string, n int) {
		f, err := shared.Subscribe(t.Context(), waltz.SubscribeOptions{})
		require.NoError(t, err)
		defer f.Close()
		for range n {
			log.Append(0, waltz.Transaction{Data: []byte(data)})
			b, err := f.Next(t.Context(), 10)
			require.NoError(t, err)
			require.Equal(t, data, string(b.Transactions[0].Data))
		}
	}
	follow("lost", 3)
	log.LoseEnd(0, 0)
	follow("new", 5)
}
