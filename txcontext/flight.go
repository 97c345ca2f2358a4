package txcontext

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/inflight"
	"github.com/waltz-log/waltz/waltz"
)

// takeTicket lets the run take turns with the others of its partition. Safety does not depend on that.
func (w *run[S]) takeTicket() {
	if w.hosted {
		return
	}

	p := w.work.Partition
	flight, has := w.flights.Load(p)
	if !has {
		flight, _ = w.flights.LoadOrStore(p, inflight.New(w.log, p))
	}
	w.flight = flight.(*inflight.Partition)
	w.ticket = w.flight.Ticket(func(ctx context.Context, _ waltz.Partition, id waltz.ID) error { return w.waitFor(ctx, id) })
}

func (w *run[S]) endTicket(ctx context.Context) {
	if w.ticket == nil {
		return
	}
	if ctx.Err() != nil {
		w.ticket.StepAside()
	}
	w.ticket.End()
}

// forgetFlights is called if the log may have lost transactions, for which the next runs would wait in vain.
func (w *run[S]) forgetFlights() {
	if w.flight != nil {
		w.flight.ForgetCommitted()
	}
}

// noteLocks tells the ticket of the locks whose values it does not know. It returns inflight.ErrWait if the log would
// refuse the transaction.
func (w *run[S]) noteLocks() error {
	if w.ticket == nil || w.builder.append != nil {
		return nil
	}

	b := &w.basis
	locks := w.builder.last.Locks
	if b.InMemory == nil {
		w.ticket.ReadsTables(b.Oldest)
		locks = slices.Concat(locks, b.Locks)
		b.Changes = nil
	}

	var wait error
	for _, lock := range locks {
		row := inflight.Row{Lock: lock.LockID}
		if lock.Mode.Checks() {
			if _, _, err := w.ticket.Read(row, true); err != nil {
				wait = err
			}
		}
		if lock.Mode.Marks() && !slices.ContainsFunc(b.Changes, func(c inflight.Change) bool { return c.Lock == lock.LockID }) {
			read := slices.ContainsFunc(locks, func(other waltz.Lock) bool { return other.LockID == lock.LockID && other.Mode.Checks() })
			b.Changes = append(b.Changes, inflight.Change{Row: row, Read: read})
		}
	}
	return wait
}

// orAgain makes the run wait and execute again, if another one comes first.
func (w *run[S]) orAgain(err error) error {
	if w.ticket != nil && errors.Is(err, inflight.ErrWait) {
		return Again(w.awaitTurn)
	}
	return err
}

// awaitTurn waits for other runs. If it has to wait for the tables, it leaves its place among InFlightMax to the callers
// that need other locks. It does not queue for a place again, because it then holds up all runs behind it. Turns in
// memory are short, and executions of further callers would only take the processor away from them.
func (w *run[S]) awaitTurn(ctx context.Context) error {
	if w.basis.InMemory == nil {
		w.place.Release()
	}
	w.builder, w.tx = nil, waltz.Transaction{}
	began, conflict := time.Now(), &waltz.LockConflictError{Partition: w.work.Partition, TransactionID: waltz.None}
	if w.refusal == nil { // the log would have said so
		w.refusal = conflict
	}
	if err := w.ticket.Wait(ctx); err != nil {
		return fmt.Errorf("wait for other runs that need the same lock: %w", err)
	}
	w.o.Hooks.Retried(w.work.Partition, conflict, time.Since(began))
	return nil
}
