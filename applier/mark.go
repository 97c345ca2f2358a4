package applier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
)

// The database may lose commits, or become another one, between any two calls. Two functions keep
// the view exact all the same (I7): accept for what comes from the database, and checkStep for what
// goes to it.

// accept takes a row whose read began at asOf. It is the only way in which a mark gets from the
// database to a worker. A lower mark ends the worker, because its feed has passed transactions that
// the database now lacks. The next worker subscribes from that mark.
func (w *worker[Tx, S]) accept(ctx context.Context, row driver.Row, asOf time.Time) error {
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
func (b *batch[Tx]) checkStep(p part) error {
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
func (w *worker[Tx, S]) reload(ctx context.Context) error {
	began := w.now()
	row, err := w.read(ctx, w.retry)
	if err != nil {
		return err
	}
	return w.accept(ctx, row, began)
}

// read reads the row. It waits as long as the database has trouble.
func (p *partition[Tx, S]) read(ctx context.Context, retry retryFunc) (row driver.Row, err error) {
	err = retry(ctx, func() error {
		if row, err = p.a.db.Read(ctx, p.ref); err != nil {
			return err
		}
		return p.a.fits(row)
	})
	return row, err
}
