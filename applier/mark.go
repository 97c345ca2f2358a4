package applier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/retry"
)

// The database may lose commits, or become another one, between any two calls. Two functions keep
// the view exact all the same (I7): accept for what comes from the database, and checkStep for what
// goes to it.

// accept takes a row whose read began at asOf. It is the only way in which a mark gets from the
// database to a worker. A lower mark ends the worker, because its feed has passed transactions that
// the database now lacks. The next worker subscribes from that mark.
func (w *worker) accept(ctx context.Context, row driver.Row, asOf time.Time) error {
	if err := w.noteLoss(w.seen.Add(row.HighWaterMark, row.Stamp)); err != nil {
		return err
	}
	was := w.row.HighWaterMark
	w.row = row
	w.setRow(row)
	w.setMark(row.HighWaterMark, asOf)
	if row.HighWaterMark >= was {
		return nil
	}
	if err := w.checkDump(ctx, w.retry); err != nil {
		return err
	}
	w.a.logger.Warn("the high-water mark in the database has gone back, applying these transactions again", "partition", w.ref.Partition, "from", was, "to", row.HighWaterMark)
	return errAgain
}

// checkStep returns an error unless a step may move the mark over a part of a batch. The batch must
// have everything that the feed gave for that range, and the part must have all of its items there.
// Every step that moves a mark passes this check, except for those of [Applier.StartAfter] and crossHole.
func (b *batch) checkStep(p part) error {
	covered := b.after <= p.old && p.old < p.new && p.new <= b.mark
	if covered && p.from == b.above(p.old).from && p.to == b.above(p.new).from {
		return nil
	}
	err := fmt.Errorf("%w: from %d to %d, with a batch from %d to %d; nothing was written, so start the view again, and please report this bug",
		errSkips, p.old, p.new, b.after, b.mark)
	return WithClass(ClassBug, err)
}

var errSkips = errors.New("a step would move the high-water mark past transactions that it does not apply")

// reload reads the row again. It waits as long as the database has trouble.
func (w *worker) reload(ctx context.Context) error {
	began := w.now()
	row, err := w.read(ctx, w.retry)
	if err != nil {
		return err
	}
	return w.accept(ctx, row, began)
}

// glance is a row whose read began at asOf. The row is empty if it could not be read.
type glance struct {
	row  driver.Row
	asOf time.Time
}

// watchRows gives each worker a glance once in LettersEvery, until ctx ends.
func (a *engine) watchRows(ctx context.Context) {
	var rows []driver.Row
	for retry.Sleep(ctx, a.o.Internal.LettersEvery) == nil {
		began := time.Now()
		rows, _ = a.db.ReadView(ctx, a.identity, rows) // the workers then read for themselves, and report the trouble

		for _, p := range a.partitions {
			seen := glance{asOf: began}
			if int(p.ref.Partition) < len(rows) {
				seen.row = rows[p.ref.Partition]
			}
			select {
			case p.glances <- seen:
			default: // the worker is busy
			}
		}
	}
}

// review refreshes an idle worker, unless a glance shows that nothing has changed. A glance may be older than
// the worker's row, so it is never accepted.
func (w *worker) review(ctx context.Context, seen glance) error {
	if seen.row != w.row || w.row.Open > 0 || w.row.Epoch != w.epoch || !w.verified.Load() {
		return w.refresh(ctx)
	}

	w.setMark(w.row.HighWaterMark, seen.asOf)
	return nil
}

// read reads the row. It waits as long as the database has trouble.
func (p *partition) read(ctx context.Context, retry retryFunc) (row driver.Row, err error) {
	err = retry(ctx, func() error {
		if row, err = p.a.db.Read(ctx, p.ref); err != nil {
			return err
		}
		return p.a.fits(row)
	})
	return row, err
}
