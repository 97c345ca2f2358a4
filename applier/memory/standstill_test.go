package memory_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// standstill is how long the tables don't answer. It is several times the limit of one read.
const standstill = 45 * time.Second

// stalling are tables that stand still from one of their calls on, as those of an instance that waits for a newer release.
type stalling struct {
	*chased
	callsLeft atomic.Int64
	resumed   func() <-chan struct{} // the first call begins the standstill
}

func newStalling(t *testing.T, calls int64) *stalling {
	s := &stalling{chased: &chased{history: newHistory(25*snapshotsMax, 1)}}
	s.turn = make(chan struct{})
	s.callsLeft.Store(calls)
	s.resumed = sync.OnceValue(func() <-chan struct{} {
		resumed := make(chan struct{})
		time.AfterFunc(standstill, func() { close(resumed) })
		return resumed
	})

	var err error
	s.view, err = memory.New(s.history, s, memory.Options{Changes: changeCounters, CheckEvery: time.Hour})
	require.NoError(t, err)
	run(t, s.view)
	s.turn <- struct{}{}
	synctest.Wait()
	return s
}

func (s *stalling) stall(ctx context.Context) error {
	if s.callsLeft.Add(-1) >= 0 {
		return nil
	}
	select {
	case <-s.resumed():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ctx.Err(), applier.ErrOutdated)
	}
}

func (s *stalling) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, tables, txcontext.State) error) error {
	if err := s.stall(ctx); err != nil {
		return err
	}
	return s.chased.Snapshot(ctx, p, key, read)
}

func (s *stalling) Gather(ctx context.Context, p waltz.Partition, _ []string, read func(context.Context, tables, txcontext.State) error) (map[string]waltz.ID, error) {
	return nil, s.Snapshot(ctx, p, "", read)
}

func (s *stalling) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	if err := s.stall(ctx); err != nil {
		return err
	}
	return s.chased.WaitFor(ctx, p, id)
}

// The standstill begins at each call of the tables in turn: for a key, a load, a wait, and a snapshot of busy entities.
func TestAContextOutlastsAStandstillOfTheTables(t *testing.T) {
	contexts := map[string]func(*testing.T, *stalling) error{
		"with a key": func(t *testing.T, s *stalling) error {
			return s.view.Snapshot(t.Context(), 0, "waltz.new", deciding(t, s.readCounters(t)))
		},
		"with new keys": func(t *testing.T, s *stalling) error {
			return s.view.SnapshotUnused(t.Context(), 0, []string{"waltz.new", "waltz.newer"}, false, deciding(t, s.readCounters(t)))
		},
	}
	for name, decide := range contexts {
		t.Run(name, func(t *testing.T) {
			calls := int64(0)
			for stalled := true; stalled; calls++ {
				synctest.Test(t, func(t *testing.T) {
					s := newStalling(t, calls)
					began := time.Now()

					require.NoError(t, decide(t, s), "after %d calls", calls)

					stalled = time.Since(began) >= standstill
				})
			}
			require.Greater(t, calls, int64(5), "the context has needed too few calls to test anything")
		})
	}
}

func TestAContextThatEndsDuringAStandstillLearnsWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStalling(t, 0)
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), standstill/2)
		defer cancel()

		err := s.view.Snapshot(ctx, 0, "", deciding(t, s.readCounters(t)))

		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, applier.ErrOutdated)
		require.Equal(t, standstill/2, time.Since(began))
	})
}

// lockedEntity returns an entity whose table is locked for the time of a standstill, from one of its loads on.
func lockedEntity(loads int64) memory.Entity[tables, int, waltz.ID] {
	var begun atomic.Int64
	unlocked := time.Now().Add(standstill)
	return memory.NewEntity("locked", func(ctx context.Context, t tables, keys []int) (map[int]waltz.ID, error) {
		if begun.Add(1) > loads {
			if err := retry.Sleep(ctx, time.Until(unlocked)); err != nil {
				return nil, err
			}
		}
		return loadMarks(ctx, t, keys)
	}).InBulk()
}

func TestAContextThatWaitsForALockedTableDelaysOthersOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManyKeys(0)
		v := m.start(t, gathering{m}, 1<<20)
		locked := lockedEntity(0)
		began := time.Now()
		read := func(needed memory.Entity[tables, int, waltz.ID]) error {
			return v.Look(t.Context(), 0, func(ctx context.Context, r *memory.Reads[tables]) error {
				_, err := needed.Get(ctx, r, 0)
				return err
			})
		}
		var waiting errgroup.Group
		waiting.Go(func() error { return read(locked) })
		synctest.Wait()

		require.NoError(t, read(counters))
		require.Less(t, time.Since(began), 11*time.Second, "it has waited behind one batch")

		require.NoError(t, waiting.Wait())
		require.GreaterOrEqual(t, time.Since(began), standstill)
	})
}

// The snapshot for a busy entity also has what earlier executions have wanted.
func TestAContextDoesNotWaitForALockedTableThatItNoLongerNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChased(t, changeCounters)
		locked := lockedEntity(1)
		began := time.Now()
		executions := 0

		err := c.view.Look(t.Context(), 0, func(ctx context.Context, r *memory.Reads[tables]) error {
			if executions++; executions == 1 {
				if _, err := locked.Get(ctx, r, 0); err != nil {
					return err
				}
			}
			_, err := counters.Get(ctx, r, 0)
			return err
		})

		require.NoError(t, err)
		require.Equal(t, 10*time.Second, time.Since(began), "one snapshot has met the lock")
	})
}
