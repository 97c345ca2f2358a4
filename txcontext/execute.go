package txcontext

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/decisive"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/waltz"
)

// decide executes the context, and lets the view's guards judge the result.
func (w *run[S]) decide(ctx context.Context) error {
	watched, execution := w.guard.Begin(ctx, decision.Start{Partition: w.work.Partition, Ticket: w.ticket, Early: w.early})
	w.execution = execution
	w.builder = nil
	err := w.execute(decisive.Mark(watched))
	if err == nil && w.res.AlreadyDone {
		return w.repeat(ctx)
	}
	if _, declined := errors.AsType[*decline](err); w.builder == nil || err != nil && !declined {
		return err
	}

	// The guards also judge a decline, and their refusal replaces it.
	if refusal := execution.Judge(ctx, &w.builder.last, &w.basis); refusal != nil {
		err = refusal
	}
	if err != nil {
		w.res.Mark = w.basis.Mark
		return err
	}
	w.finish()
	return nil
}

// execute calls Execute on a new snapshot.
func (w *run[S]) execute(ctx context.Context) error {
	repeated := false // the view has a newer state, and calls the function again
	return w.view.Snapshot(ctx, w.work.Partition, w.work.Key, func(ctx context.Context, s S, at State) error {
		if needed, err := w.judge(at); !needed {
			return err
		}
		if repeated && w.usedUp() {
			return w.noAttempts()
		}
		repeated = true
		if w.ticket != nil && w.ticket.Begin(at.Mark) != nil {
			return Again(w.awaitTurn)
		}

		w.res.Attempts++
		w.builder = &Builder{of: w, last: waltz.Transaction{Key: w.work.Key}}
		began := time.Now()
		err := w.work.Execute(ctx, s, w.builder)
		w.o.Hooks.Executed(w.work.Partition, time.Since(began))
		return w.orAgain(w.derive(ctx, err))
	})
}

// judge reports whether the run needs an execution in a state.
func (w *run[S]) judge(at State) (needed bool, _ error) {
	w.res.Mark = at.Mark
	w.basis = decision.Basis{Mark: at.Mark, Stamp: at.Stamp, Epoch: at.Epoch, Oldest: at.Mark, InMemory: w.basis.InMemory}

	// The log may have a transaction with this key that the snapshot does not
	// show yet. Then the append is refused, because the key is also a lock, and
	// the next snapshot shows the transaction.
	if w.work.Key != "" && at.Done != waltz.None {
		w.res.ID, w.res.AlreadyDone = at.Done, true
		return false, nil
	}
	if at.Open > 0 {
		return false, &IncompleteError{Partition: w.work.Partition, Mark: at.Mark, Open: at.Open}
	}
	return true, nil
}

// derive finds out what an execution depends on. executed is the error of Execute.
func (w *run[S]) derive(ctx context.Context, executed error) error {
	if executed == nil {
		executed = w.builder.check()
	}
	w.basis.InMemory = nil
	if err := w.execution.Derive(ctx, &w.builder.last, executed, &w.basis); err != nil {
		return err
	}
	return w.noteLocks()
}

// finish gives the transaction all its locks, and the high-water mark of its basis (I5).
func (w *run[S]) finish() {
	w.res.Mark = w.basis.Mark
	w.tx = w.builder.last
	for _, lock := range w.basis.Locks {
		if !slices.Contains(w.tx.Locks, lock) {
			w.tx.Locks = append(w.tx.Locks, lock)
		}
	}
	w.sign(&w.tx)

	w.tx.Unseen = w.basis.Mark + 1
	if w.basis.Mark != waltz.None { // a view whose mark was reset by hand still has its old stamp
		w.tx.Stamp = w.basis.Stamp
	}
}
