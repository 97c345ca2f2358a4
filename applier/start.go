package applier

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// StartAfter makes a new view skip the transactions of a partition up to mark, on purpose. It changes
// nothing if the partition has a high-water mark already. Call it after each Open, and before Run. If the
// database loses the new mark, Run stores it again.
func (a *engine) StartAfter(ctx context.Context, p waltz.Partition, mark waltz.ID) error {
	part, err := a.partition(p)
	if err != nil {
		return err
	}
	part.start = mark
	if a.guards != nil && mark != waltz.None {
		a.guards.tables.Adopt()
	}
	if !part.beforeStart(part.lastRow) {
		return nil
	}
	if err := part.moveToStart(ctx, part.lastRow); err != nil {
		return fmt.Errorf("view %s: move the high-water mark of partition %d to the start: %w", a.o.Name, p, err)
	}
	return nil
}

func (p *partition) beforeStart(row driver.Row) bool {
	return row.HighWaterMark == waltz.None && p.start != waltz.None
}

// startOwner is the owner of a row that only [Applier.StartAfter] has moved.
const startOwner = "start"

// moveToStart stores the first mark of a row, unless another instance has changed the row.
func (p *partition) moveToStart(ctx context.Context, row driver.Row) error {
	err := p.step(ctx, &driver.Step[any]{
		Ref: p.ref, Old: waltz.None, New: p.start, Epoch: row.Epoch, Owner: startOwner,
		Work: func(context.Context, any) error { return nil },
	})
	if errors.Is(err, driver.ErrLost) {
		return nil
	}
	return err
}

// reachStart stores the first mark again, if the database has lost it.
func (w *worker) reachStart(ctx context.Context) error {
	if !w.beforeStart(w.row) {
		return nil
	}
	if err := w.retry(ctx, func() error { return w.moveToStart(ctx, w.row) }); err != nil {
		return err
	}
	if retry.Sleep(ctx, w.a.o.Internal.RetryMin) != nil { // reads and steps may be reaching different servers
		return ctx.Err()
	}
	return errAgain
}
