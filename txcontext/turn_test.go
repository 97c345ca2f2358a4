package txcontext_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// crowd is a world in virtual time in which an execution takes 5 ms, and an append 2 ms.
type crowd struct {
	*txcontext.Runner[snapshot]
	executions atomic.Int64
	callers    sync.WaitGroup
}

func inCrowd(t *testing.T, o txcontext.Options, test func(t *testing.T, c *crowd)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.delay = func() time.Duration { return time.Millisecond }
		go w.apply(t.Context())
		t.Cleanup(w.pause) // so the view ends

		c := &crowd{Runner: w.runner(t, o)}
		defer c.callers.Wait()
		test(t, c)
	})
}

// write runs a context that takes some accounts for write.
func (c *crowd) write(ctx context.Context, accounts ...uint64) error {
	_, err := c.Run(ctx, txcontext.Work[snapshot]{Execute: func(ctx context.Context, _ snapshot, b *txcontext.Builder) error {
		c.executions.Add(1)
		if err := retry.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
		for _, id := range accounts {
			b.Write(account.ID(id))
		}
		return put(b, move{})
	}})
	return err
}

func TestACommitAtAHotLockTakesTwoExecutions(t *testing.T) {
	inCrowd(t, txcontext.Options{}, func(t *testing.T, c *crowd) {
		for range 64 {
			c.callers.Go(func() {
				for range 5 {
					assert.NoError(t, c.write(t.Context(), 1))
				}
			})
		}
		c.callers.Wait()
		require.InDelta(t, 2, float64(c.executions.Load())/(64*5), 0.1)
	})
}

func TestCallersAtAHotLockHoldUpNobodyElse(t *testing.T) {
	const hot = 5000
	inCrowd(t, txcontext.Options{InFlightMax: 16}, func(t *testing.T, c *crowd) {
		for own := range uint64(1000) {
			c.callers.Go(func() { assert.NoError(t, c.write(t.Context(), own, hot)) })
		}
		time.Sleep(time.Second)

		// The last callers still wait, and each of them also needs the first lock.
		began := time.Now()
		require.NoError(t, c.write(t.Context(), 990, 991, 992, 993))
		require.Less(t, time.Since(began), 50*time.Millisecond)
	})
}

func TestCallersAtAHotLockDontKeepTheirOtherLocks(t *testing.T) {
	for hot := range uint64(4) { // the order of the locks matters
		inCrowd(t, txcontext.Options{}, func(t *testing.T, c *crowd) {
			for n := range uint64(100) {
				c.callers.Go(func() {
					for range 3 {
						assert.NoError(t, c.write(t.Context(), 1+n%2, 3*hot))
					}
				})
			}
			time.Sleep(time.Second)

			began := time.Now()
			require.NoError(t, c.write(t.Context(), 1))
			require.Less(t, time.Since(began), 100*time.Millisecond)
		})
	}
}

// offer begins runs with a deadline at a rate, for two seconds. It returns the commits of the second one.
func (c *crowd) offer(t *testing.T, perSec int, accountOf func(run int) uint64) int {
	var commits atomic.Int64
	began := time.Now()
	for run := range 2 * perSec {
		time.Sleep(time.Second / time.Duration(perSec))
		c.callers.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			err := c.write(ctx, accountOf(run))
			if err != nil && txcontext.OutcomeOf(err) != txcontext.Unknown {
				assert.ErrorAs(t, err, new(*txcontext.ExpiredError))
			}
			if err == nil && time.Since(began).Truncate(time.Second) == time.Second {
				commits.Add(1)
			}
		})
	}
	c.callers.Wait()
	return int(commits.Load())
}

func TestOverloadKeepsTheCapacity(t *testing.T) {
	for name, load := range map[string]struct {
		capacity  int // a run takes 7 ms, and a turn at a lock 8
		accountOf func(run int) uint64
	}{
		"many locks": {4 * 1000 / 7, func(run int) uint64 { return uint64(run) }},
		"one lock":   {1000 / 8, func(int) uint64 { return 1 }},
	} {
		for _, times := range []int{2, 10} {
			inCrowd(t, txcontext.Options{InFlightMax: 4}, func(t *testing.T, c *crowd) {
				require.GreaterOrEqual(t, c.offer(t, times*load.capacity, load.accountOf), load.capacity*85/100, "%s, %d times the capacity", name, times)
			})
		}
	}
}

func TestRunsWithSeveralHotLocksAllCommit(t *testing.T) {
	inCrowd(t, txcontext.Options{InFlightMax: 4}, func(t *testing.T, c *crowd) {
		began := time.Now()
		for seed := range uint64(200) {
			random := rand.New(rand.NewPCG(seed, 0))
			c.callers.Go(func() {
				assert.NoError(t, c.write(t.Context(), random.Uint64N(5), random.Uint64N(5), random.Uint64N(5)))
			})
		}
		c.callers.Wait()
		require.Less(t, time.Since(began), 200*10*time.Millisecond)
		require.Less(t, c.executions.Load(), int64(200*3))
	})
}

func TestASlowRunLosesItsTurn(t *testing.T) {
	inCrowd(t, txcontext.Options{}, func(t *testing.T, c *crowd) {
		executions := 0
		res, err := c.Run(t.Context(), txcontext.Work[snapshot]{Execute: func(ctx context.Context, _ snapshot, b *txcontext.Builder) error {
			if executions++; executions <= 2 { // the second time, it has its turn, and waits for a run that needs it
				require.NoError(t, c.write(ctx, 1))
			}
			b.Write(account.ID(1))
			return put(b, move{})
		}})
		require.NoError(t, err)
		require.Equal(t, waltz.ID(2), res.ID)
	})
}

func TestCloseEndsTheRunsThatWaitForTheirTurn(t *testing.T) {
	inCrowd(t, txcontext.Options{InFlightMax: 4}, func(t *testing.T, c *crowd) {
		var closed atomic.Int64
		for range 100 {
			c.callers.Go(func() {
				if err := c.write(t.Context(), 1); err != nil && assert.ErrorIs(t, err, txcontext.ErrClosed) {
					closed.Add(1)
				}
			})
		}
		time.Sleep(300 * time.Millisecond)
		require.NoError(t, c.Close())
		c.callers.Wait()
		require.Greater(t, closed.Load(), int64(50))
	})
}
