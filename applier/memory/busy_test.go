package memory_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// chased are tables that never catch up. They advance only as far as somebody waits, and the log goes on
// during each snapshot. Every transaction changes all counters.
type chased struct {
	*history
	view      *memory.View[tables]
	snapshots atomic.Int64
	prompt    bool // the tables have each transaction as soon as the view has it
}

// snapshotsMax is after how many snapshots the log stands still, so that a reader that starves ends.
const snapshotsMax = 50

// loadMarks gives each key the mark of the tables, so a value tells its position.
func loadMarks(_ context.Context, t tables, keys []int) (map[int]waltz.ID, error) {
	found := map[int]waltz.ID{}
	for _, key := range keys {
		found[key] = t.mark
	}
	return found, nil
}

var (
	counters = memory.NewEntity("counter", loadMarks).InBulk()
	singles  = memory.NewEntity("single", loadMarks)
)

func changeCounters(waltz.Committed) ([]memory.Change, error) {
	return []memory.Change{counters.Changed(0), counters.Changed(1), singles.Changed(0)}, nil
}

func newChased(t *testing.T, changes func(waltz.Committed) ([]memory.Change, error)) *chased {
	c := &chased{history: newHistory(25*snapshotsMax, 1)}
	c.turn = make(chan struct{})
	var err error
	c.view, err = memory.New(c.history, c, memory.Options{Changes: changes, CheckEvery: time.Hour})
	require.NoError(t, err)
	run(t, c.view)

	c.turn <- struct{}{}
	synctest.Wait()
	return c
}

func (c *chased) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, tables, txcontext.State) error) error {
	mark := waltz.ID(c.has.Load() - 1)
	if key == "" && c.snapshots.Add(1) <= snapshotsMax {
		next := waltz.ID(c.fed.Load() + 1)
		c.turn <- struct{}{}
		if err := c.view.WaitFor(ctx, p, next); err != nil {
			return err
		}
	}
	if c.prompt {
		mark = waltz.ID(c.fed.Load())
	}
	mark = max(waltz.None, mark-waltz.ID(c.back.Swap(0)))

	c.mu.Lock()
	at := txcontext.State{Mark: mark, Done: waltz.None, Open: len(c.letters), Epoch: c.epoch}
	c.mu.Unlock()
	return read(ctx, tables{mark: mark}, at)
}

// readCounters reads all counters, which must be those of the execution's position, and not older than the call.
func (c *chased) readCounters(t *testing.T) func(context.Context, *memory.Reads[tables]) error {
	called := waltz.ID(c.fed.Load())
	return func(ctx context.Context, r *memory.Reads[tables]) error {
		require.GreaterOrEqual(t, r.At(), called)
		for i, e := range []memory.Entity[tables, int, waltz.ID]{counters, counters, singles} {
			value, err := e.Get(ctx, r, i%2)
			if err != nil {
				return err
			}
			require.Equal(t, r.At(), value)
		}
		return nil
	}
}

// deciding passes the position of an execution to the log, so it must be that of the values.
func deciding(t *testing.T, read func(context.Context, *memory.Reads[tables]) error) func(context.Context, *memory.Reads[tables], txcontext.State) error {
	return func(ctx context.Context, r *memory.Reads[tables], at txcontext.State) error {
		require.Equal(t, r.At(), at.Mark)
		return read(ctx, r)
	}
}

func TestBusyEntitiesStarveNoReader(t *testing.T) {
	type read = func(context.Context, *memory.Reads[tables]) error
	readers := map[string]func(*testing.T, *chased, read) error{
		"a look": func(t *testing.T, c *chased, f read) error { return c.view.Look(t.Context(), 0, f) },
		"a context": func(t *testing.T, c *chased, f read) error {
			return c.view.Snapshot(t.Context(), 0, "", deciding(t, f))
		},
		"a context with a key": func(t *testing.T, c *chased, f read) error {
			return c.view.Snapshot(t.Context(), 0, "waltz.new", deciding(t, f))
		},
		"a context with new keys": func(t *testing.T, c *chased, f read) error {
			return c.view.SnapshotUnused(t.Context(), 0, []string{"waltz.new"}, false, deciding(t, f))
		},
	}
	for name, reader := range readers {
		for _, prompt := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/prompt=", prompt), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newChased(t, changeCounters)
					c.prompt = prompt

					require.NoError(t, reader(t, c, c.readCounters(t)))

					require.LessOrEqual(t, c.snapshots.Load(), int64(9), "three for each entity")
				})
			})
		}
	}
}

// The view forgets everything after each batch.
func TestUnreadableTransactionsStarveNoContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChased(t, func(waltz.Committed) ([]memory.Change, error) { return nil, errors.New("a newer release") })

		require.NoError(t, c.view.Snapshot(t.Context(), 0, "", deciding(t, c.readCounters(t))))

		require.LessOrEqual(t, c.snapshots.Load(), int64(12))
	})
}

// Its load must not go on either, because it would take the place of those that contexts need.
func TestAPeekDoesNotWaitForTheTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChased(t, changeCounters)
		waits := c.waits.Load()

		err := c.view.Peek(t.Context(), 0, c.readCounters(t))
		synctest.Wait()

		require.ErrorIs(t, err, memory.ErrBusy)
		require.EqualValues(t, 1, c.snapshots.Load())
		require.Equal(t, waits, c.waits.Load())
	})
}

// The tables fail over while the view waits for them, and then lack what was committed before the call.
func TestASnapshotOfBusyEntitiesIsNotOlderThanItsReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChased(t, changeCounters)
		read := c.readCounters(t)

		require.NoError(t, c.view.Look(t.Context(), 0, func(ctx context.Context, r *memory.Reads[tables]) error {
			err := read(ctx, r)
			c.back.Store(1000)
			return err
		}))
	})
}

func TestADeadLetterBlocksABusyEntity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChased(t, changeCounters)

		err := c.view.Look(t.Context(), 0, func(ctx context.Context, r *memory.Reads[tables]) error {
			_, err := counters.Get(ctx, r, 0)
			c.setOpen(0) // the snapshot for the second execution has the letter
			return err
		})

		require.ErrorAs(t, err, new(*txcontext.IncompleteError))
	})
}

// The error may be one of an old state, but only until the tables have what was committed before the call.
func TestABusyEntityThatCannotBeLoadedFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failedAt waltz.ID
		broken := memory.NewEntity("broken", func(_ context.Context, t tables, _ []int) (map[int]int, error) {
			failedAt = t.mark
			return nil, errDown
		})
		c := newChased(t, func(waltz.Committed) ([]memory.Change, error) { return []memory.Change{broken.Changed(0)}, nil })
		called := waltz.ID(c.fed.Load())

		err := c.view.Look(t.Context(), 0, func(ctx context.Context, r *memory.Reads[tables]) error {
			_, err := broken.Get(ctx, r, 0)
			return err
		})

		require.ErrorIs(t, err, errDown)
		require.GreaterOrEqual(t, failedAt, called)
		require.EqualValues(t, 2, c.snapshots.Load())
	})
}
