package applier

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// crossHole moves the mark over the hole that follows it, if an operator has agreed. Then it ends the
// worker with errAgain. The consent is an open letter, so the view stays incomplete (I7).
func (w *worker) crossHole(ctx context.Context) error {
	if w.row.HolesAhead == 0 {
		return nil
	}
	next := w.row.HighWaterMark + 1
	var letters []Letter
	err := w.retry(ctx, func() (err error) {
		letters, err = w.a.db.List(ctx, w.ref, LetterQuery{From: next, Limit: 1, Data: true})
		return err
	})
	if err != nil || len(letters) == 0 || letters[0].Code != driver.CodeHole {
		return err
	}
	var h waltz.Hole
	if err := json.Unmarshal(letters[0].Data, &h); err != nil || h.First > next {
		return err
	}
	w.a.logger.Warn("crossing a hole in the log, the view stays incomplete", "partition", h.Partition, "first", next, "last", h.Last)
	step := &driver.Step[any]{
		Ref: w.ref, Old: next - 1, New: h.Last, Epoch: w.row.Epoch, Owner: w.row.Owner, Release: w.row.Release,
		Work: func(context.Context, any) error { return nil },
	}
	// The database may have lost the consent since it was read. The digest shows that.
	step.Expected = driver.Expectation{Compare: true, Digest: w.row.Digest + digest.Of(h.Last), Through: h.Last}
	err = w.retry(ctx, func() error { return w.step(ctx, step) })
	if errors.Is(err, driver.ErrLost) {
		err = retry.Sleep(ctx, w.a.o.Internal.RetryMin) // reads and steps may be reaching different servers
	}
	return cmp.Or(err, errAgain)
}
