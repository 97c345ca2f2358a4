package applier

import (
	"context"
)

// standBackLingers is for how many times Options.Linger an instance leaves a batch of a busy
// partition to another one.
const standBackLingers = 4

// standBack leaves a batch to the instance that has won the last race, because a lost race costs the
// database several statements. It returns when that instance has applied the batch, when
// the mark stops moving, or when somebody waits for the tables. The caller applies what is left.
func (w *worker) standBack(ctx context.Context, b *batch) error {
	longest := standBackLingers * w.a.o.Linger
	if longest <= 0 {
		return nil
	}

	// Each pause ends with a query. If the winner hardly lingers, it is overdue sooner.
	pause := w.a.o.Linger
	steady := len(b.items) > 1 && w.unread()
	if steady || len(b.items) >= busyMin {
		pause = longest
	}

	for w.overtaken && b.mark > w.row.HighWaterMark && !w.wantedWithin(longest) {
		w.pause(ctx, pause)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		mark := w.row.HighWaterMark
		if err := w.refresh(ctx); err != nil {
			return err
		}
		w.countAlready(b, mark)
		w.overtaken = w.row.HighWaterMark > mark
	}
	return nil
}
