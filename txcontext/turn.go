package txcontext

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/txcontext/internal/turns"
	"github.com/waltz-log/waltz/waltz"
)

// takesTurns is false for a run that appends in a way of its own, such as a service's, which has its own lines.
func (w *run[S]) takesTurns() bool { return w.send == nil }

// meetsLine reports whether other runs take turns at a lock of the last execution, and this one has not yet.
func (w *run[S]) meetsLine() bool {
	return w.turn == nil && w.takesTurns() && !w.usedUp() && w.lines.Busy(w.work.Partition, w.tx.Locks)
}

// awaitTurn waits for the run's turn at the write locks of its last execution, and then until the view shows the
// commits of the runs before it.
func (w *run[S]) awaitTurn(ctx context.Context) error {
	locks := turns.WriteLocks(w.work.Partition, w.tx.Locks)
	if len(locks) == 0 || !w.takesTurns() || w.turn.Holds(locks) {
		return nil
	}

	w.turn.Pass(waltz.None)
	w.turn = w.lines.Join(ctx, locks)
	last, taken := w.turn.Try()
	for !taken {
		w.vacate() // for the callers that need other locks
		w.tx.Data = nil
		if err := w.turn.Wait(ctx); err != nil {
			if w.refusal == nil { // the log would have said so
				w.refusal = &waltz.LockConflictError{Partition: w.work.Partition, TransactionID: last}
			}
			return fmt.Errorf("wait for other runs that need the same lock: %w", err)
		}
		last, taken = w.turn.Try()
	}

	if err := w.occupy(ctx); err != nil {
		return err
	}
	return w.waitFor(ctx, last)
}

// passTurn lets the next runs execute.
func (w *run[S]) passTurn() {
	if w.res.AlreadyDone {
		w.turn.Pass(waltz.None)
		return
	}
	w.turn.Pass(w.res.ID)
}

// vacate gives up the run's place among InFlightMax. The runner's Shutdown still waits for it.
func (w *run[S]) vacate() {
	if !w.vacated {
		w.vacated = true
		<-w.places
	}
}

// occupy undoes vacate.
func (w *run[S]) occupy(ctx context.Context) error {
	if !w.vacated {
		return nil
	}

	select {
	case w.places <- struct{}{}:
		w.vacated = false
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
