package fill

import (
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Ticker has what a tick needs to be like a batch of the first partition.
type Ticker struct {
	Keeper *upkeep.Keeper
	// Lock takes the lock of such a batch, and returns the stored plan, or nil.
	Lock       func(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error)
	Concurrent bool // there are other partitions
}

// Due returns the time that the clock of a stored plan should have, and how long it is until its next
// tick. That time is the last multiple of its interval, or to if that is not zero. due is zero if the
// clock has that time. Both results are zero if no view reads the clock.
func (f *Filler) Due(ctx context.Context, c sqltable.Conn, stored *ivm.Plan, to time.Time) (due time.Time, next time.Duration, _ error) {
	if stored.Clock() == "" {
		return time.Time{}, 0, nil
	}
	now, err := f.Now(ctx, c)
	if err != nil {
		return time.Time{}, 0, err
	}
	due = upkeep.LastTick(stored, now)
	next = due.Add(upkeep.Interval(stored)).Sub(now)
	if !to.IsZero() {
		due = to.Truncate(time.Millisecond)
	}
	clock, err := f.Clock(ctx, c, stored.Clock())
	if err != nil || clock.Equal(due) {
		return time.Time{}, next, err
	}
	return due, next, nil
}

// Tick moves the clock to the time of [Filler.Due], and returns how long it is until the next tick.
func (f *Filler) Tick(ctx context.Context, t Ticker, to time.Time) (next time.Duration, err error) {
	for {
		err = f.Transaction(ctx, func(tx *sql.Tx) error {
			stored, err := t.Lock(ctx, tx)
			if err != nil {
				return err
			}
			c := sqltable.Standard(tx)
			var due time.Time
			due, next, err = f.Due(ctx, c, stored, to) // another instance may have been faster
			if err != nil || due.IsZero() {
				return err
			}
			b := &upkeep.Batch{Store: f.Store, Program: upkeep.NewProgram(stored), Conn: c, Keys: upkeep.Tick(f.Dialect, stored), Concurrent: t.Concurrent}
			return t.Keeper.Apply(ctx, b, func() error { return f.SetClock(ctx, c, stored.Clock(), due) })
		})
		if class, is := driver.ClassOf(err); !is || class != driver.ClassRetry { // it has found a broken view
			return next, err
		}
	}
}
