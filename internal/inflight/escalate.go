package inflight

import (
	"context"
	"math/rand/v2"

	"github.com/waltz-log/waltz/waltz"
)

// The executions of a decision that begin with a reservation of its own.
const (
	reserveLocksAt = 7 // the locks that it has used so far
	reserveAllAt   = 8 // the whole partition, so that it can't lose
	// startOverAt leaves room for a decline, which is executed again on the log's end. If the decision is
	// still running then, it has a rival that ignores reservations, or its reservation has ended early.
	startOverAt = 11
)

// conflictsMax is after how many conflicts in the log a decision reserves its locks at once.
const conflictsMax = 2

// escalation bounds the number of a decision's executions.
type escalation struct {
	step      int // counts the executions, and may skip some
	conflicts int
	due       bool // Wait must reserve

	used      map[waltz.LockID]waltz.LockMode // by its recent executions
	contender waltz.Contender                 // of reservation
	reserved  *waltz.Reservation              // nil if it has none
}

// nextStep counts an execution that is about to begin. It reports whether that needs a reservation first.
func (t *Ticket) nextStep() (reserve bool) {
	if t.due {
		t.due = false
		return false
	}
	t.step++
	if t.step == startOverAt {
		t.releaseOwn()
		t.escalation = escalation{step: 1}
	}
	if t.step > lossesMax || t.conflicts > 0 {
		t.noteUsed()
	}
	if t.conflicts >= conflictsMax || t.conflicts > 0 && t.lost.Load() > lossesMax {
		t.step = max(t.step, reserveLocksAt)
	}
	t.due = t.p.client != nil && (t.step == reserveLocksAt || t.step == reserveAllAt)
	return t.due
}

// noteUsed adds the locks of the last execution to those that a reservation will have.
func (t *Ticket) noteUsed() {
	if t.used == nil {
		t.used = make(map[waltz.LockID]waltz.LockMode, len(t.reads))
	}
	add := func(lock waltz.LockID, mode waltz.LockMode) {
		if old, has := t.used[lock]; has && old != mode {
			mode = waltz.LockWrite
		}
		t.used[lock] = mode
	}
	for _, r := range t.reads {
		add(r.lock, waltz.LockRead)
	}
	for i := range t.changes {
		add(t.changes[i].Lock, waltz.LockAppend)
	}
}

// reserveOwn waits for a reservation for this decision alone. All other decisions then wait in the
// log, also those of this instance. So it must not wait for them: it reads only what is committed.
// It reports false if the log grants no reservations.
func (t *Ticket) reserveOwn(ctx context.Context) (bool, error) {
	t.StepAside()
	t.End() // it must hold nothing while it waits
	select {
	case t.p.ownReservations <- struct{}{}:
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	var locks []waltz.Lock
	if t.step == reserveLocksAt && len(t.used) <= t.p.locksMax {
		for id, mode := range t.used {
			locks = append(locks, waltz.Lock{LockID: id, Mode: mode})
		}
	}
	t.contender = newContender()
	t.reserved = t.reserve(ctx, t.contender, locks)
	if t.reserved == nil {
		<-t.p.ownReservations
	}
	return t.reserved != nil, context.Cause(ctx)
}

func (t *Ticket) releaseOwn() {
	if t.reserved != nil {
		t.reserved.Release()
		t.reserved = nil
		<-t.p.ownReservations
	}
}

// ownReservationsMax is how many decisions of an instance may ask for a reservation at a time. If the
// instance hangs, each of them holds up other instances for a second.
const ownReservationsMax = 2

// Bystander is the contender of decisions without a ticket. They wait for reservations, and make none.
const Bystander waltz.Contender = 2

// newContender returns an odd number, so never 0 or Bystander.
func newContender() waltz.Contender { return waltz.Contender(rand.Uint64() | 1) }

// reserve waits for a reservation, and until decisions see all transactions before it. It returns
// nil if it gets none. Decisions then continue without.
func (t *Ticket) reserve(ctx context.Context, by waltz.Contender, locks []waltz.Lock) *waltz.Reservation {
	p := t.p
	if p.client == nil {
		return nil
	}
	r, err := p.client.Reserve(ctx, p.number, by, locks...)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_ = t.waitFor(ctx, p.number, r.Last) // an old view only costs a conflict
	return r
}
