package fairness

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// site is a runner with its view, which has nothing but the high-water mark of its feed.
type site struct {
	*txcontext.Runner[struct{}]
	state atomic.Pointer[viewState]
}

type viewState struct {
	mark     waltz.ID
	replaced chan struct{}
}

func newSite(t testing.TB, scheme waltz.Scheme, reserves bool) *site {
	client, err := waltz.Dial(t.Context(), waltztest.Address, waltz.Options{Schemes: []waltz.Scheme{scheme}})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	feed, err := client.Subscribe(t.Context(), waltz.SubscribeOptions{})
	require.NoError(t, err)

	s := &site{}
	s.state.Store(&viewState{waltz.None, make(chan struct{})})
	go func() {
		defer feed.Close()
		for {
			b, err := feed.Next(t.Context(), 0)
			if err != nil {
				return
			}
			close(s.state.Swap(&viewState{b.HighWaterMark, make(chan struct{})}).replaced)
		}
	}()

	var log txcontext.Log = client
	if !reserves {
		log = struct{ *waltz.Client }{client}
	}
	s.Runner, err = txcontext.NewRunner(log, s, txcontext.Options{})
	require.NoError(t, err)
	return s
}

func (s *site) Snapshot(ctx context.Context, _ waltz.Partition, _ string, read func(context.Context, struct{}, txcontext.State) error) error {
	return read(ctx, struct{}{}, txcontext.State{Mark: s.state.Load().mark, Done: waltz.None})
}

func (s *site) WaitFor(ctx context.Context, _ waltz.Partition, id waltz.ID) error {
	for at := s.state.Load(); at.mark < id; at = s.state.Load() {
		select {
		case <-at.replaced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (s *site) pay(ctx context.Context) error {
	_, err := s.Run(ctx, txcontext.Work[struct{}]{Execute: func(_ context.Context, _ struct{}, b *txcontext.Builder) error {
		b.Write(waltz.LockName("account").ID(1))
		b.Put(1, nil)
		return nil
	}}, txcontext.WaitApplied())
	return err
}

// compete lets callers pay from one account for some time, and returns the commits of each site.
func compete(t *testing.T, d time.Duration, callers int, sites ...*site) []int64 {
	commits := make([]int64, len(sites))
	end := time.Now().Add(d)
	var all sync.WaitGroup
	for i, s := range sites {
		for range callers {
			all.Go(func() {
				for assert.NoError(t, s.pay(t.Context())) && time.Now().Before(end) {
					atomic.AddInt64(&commits[i], 1)
				}
			})
		}
	}
	all.Wait()
	t.Log("commits:", commits)
	return commits
}

// A program may queue the transfers of an account, so that its runner sees one caller.
func TestAFarRunnerGetsItsShare(t *testing.T) {
	for _, callers := range []int{1, 12} {
		t.Run(fmt.Sprint("callers=", callers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := waltztest.New(t, 1)
				near := newSite(t, log.Scheme(), true)
				far := newSite(t, distant(log.Scheme(), 60*time.Millisecond), true)
				log.Delay(20 * time.Millisecond)

				commits := compete(t, 12*time.Second, callers, near, far)

				require.InDelta(t, 50, 100*commits[1]/(commits[0]+commits[1]), 25)
				require.Greater(t, commits[1], int64(40))
			})
		})
	}
}

func TestNearRunnersTakeTurnsAtMostOfTheLogsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, write = 500 * time.Microsecond, 2 * time.Millisecond
		log := waltztest.New(t, 1)
		first := newSite(t, distant(log.Scheme(), roundTrip), true)
		second := newSite(t, distant(log.Scheme(), roundTrip), true)
		log.Delay(write)

		commits := compete(t, 400*(roundTrip+write), 4, first, second)

		require.Greater(t, commits[0]+commits[1], int64(300))
	})
}

func TestARunnerWithoutRivalsCommitsOncePerRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 60 * time.Millisecond
		log := waltztest.New(t, 1)
		far := newSite(t, distant(log.Scheme(), roundTrip), true)
		requireFullSpeed := func() { require.GreaterOrEqual(t, compete(t, 50*roundTrip, 8, far)[0], int64(48)) }
		requireFullSpeed()

		// The runner forgets a rival that has left, also while the account stays busy.
		compete(t, time.Second, 1, far, newSite(t, distant(log.Scheme(), roundTrip/3), true))
		compete(t, 3*time.Second, 8, far)
		requireFullSpeed()

		compete(t, 300*roundTrip, 8, far) // no run uses up its attempts
	})
}

func BenchmarkUncontendedRun(b *testing.B) {
	for _, reserves := range []bool{false, true} {
		b.Run(fmt.Sprint("reserves=", reserves), func(b *testing.B) {
			s := newSite(b, waltztest.New(b, 1).Scheme(), reserves)
			b.ReportAllocs()
			for b.Loop() {
				require.NoError(b, s.pay(b.Context()))
			}
		})
	}
}
