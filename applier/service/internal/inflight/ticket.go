package inflight

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// ErrWait means that an execution must end. The decision calls [Ticket.Wait], and is executed again.
var ErrWait = errors.New("another decision of this instance comes first")

// Ticket is one decision, with all its executions. Only one goroutine at a time may use it.
type Ticket struct {
	p   *Partition
	age uint64

	// Of the present execution.
	at      waltz.ID // the position of its values
	started uint64   // it sees the flights up to this one
	reads   []read
	few     [2]read // room for them

	doubted  []*flight // on which an execution rested that appended nothing
	plain    bool      // executions read only what is committed
	reckless bool      // it has waited for too long, and leaves everything to the log

	turns
}

// read is a row that an execution has read.
type read struct {
	lock waltz.LockID
	id   lineID
	from *flight // nil: from what is committed
}

// Ticket begins a decision. Call [Ticket.End] at its end.
func (p *Partition) Ticket() *Ticket {
	t := &Ticket{p: p, age: p.tickets.Add(1)}
	t.reads = t.few[:0]
	return t
}

// Begin begins an execution on the values at a position.
func (t *Ticket) Begin(at waltz.ID) { t.at, t.reads = at, t.reads[:0] }

// Read returns the value that a transaction in flight gives a row. If there is none, the caller reads what is
// committed. slow says that new values of the row are seldom known, so that it is best to wait for its turn at once.
func (t *Ticket) Read(row Row, slow bool) (value any, inFlight bool, _ error) {
	r := read{lock: row.Lock, id: row.lineID()}
	if !t.plain && !t.reckless {
		t.p.mu.Lock()
		defer t.p.mu.Unlock()
		l := t.p.lines[r.id]
		c := l.last(t.at)
		if len(t.reads) == 0 { // the moment of an execution is that of its first read
			t.started = t.p.started.Load()
		}
		switch {
		case l == nil:
		case slow && l.holder != nil && l.holder != t:
			return nil, false, t.want(r.id, true)
		case l.pause() > 0:
			return nil, false, t.want(r.id, false)
		case c == nil:
		case !c.Known || c.Row != row:
			return nil, false, t.lose(r.id, true)
		case c.flight.number > t.started: // with it, the values would not be of one moment
			return nil, false, t.lose(r.id, false)
		default:
			r.from, value = c.flight, c.Value
		}
	}
	t.reads = append(t.reads, r)
	return value, r.from != nil, nil
}

// Doubt is for an execution that appends nothing. It reports whether that has read values in flight. Then its
// result must not count: call Wait, and execute again.
func (t *Ticket) Doubt() bool {
	for _, r := range t.reads {
		if r.from != nil {
			t.doubted = append(t.doubted, r.from)
		}
	}
	t.plain = t.plain || len(t.doubted) > 0
	return len(t.doubted) > 0
}

// Append appends the transaction of an execution, and waits for the answer. It keeps changes. The error is one of
// waltz.Client.Append, or ErrWait.
func (t *Ticket) Append(ctx context.Context, tx waltz.Transaction, changes []Change) (waltz.ID, error) {
	if err := ctx.Err(); err != nil {
		return waltz.None, err
	}
	canRest := t.p.log.CanRest(t.p.number)
	for i := range changes {
		c := &changes[i]
		c.id, c.Known = c.lineID(), c.Known && canRest
	}
	f, sent := &flight{changes: changes, done: make(chan struct{}), id: waltz.None, winner: waltz.None}, time.Now()
	if err := t.start(f, tx, sent); err != nil {
		return waltz.None, err
	}
	id, err := f.pending.Wait(ctx)
	t.p.end(f, id, err, sent)
	if err != nil {
		t.lost.Add(1)
	}
	return id, err
}

// start sends a transaction, unless another decision of this instance has come between.
func (t *Ticket) start(f *flight, tx waltz.Transaction, now time.Time) (err error) {
	t.plain = false
	t.p.mu.Lock()
	defer t.p.mu.Unlock()
	t.p.seen = max(t.p.seen, t.at)
	if !t.reckless {
		if err := t.checkLocked(f.changes); err != nil {
			return err
		}
	}
	after := make([]waltz.After, 0, 4)
	for _, r := range t.reads {
		if r.from != nil && !slices.ContainsFunc(after, func(a waltz.After) bool { return a.Lock == r.lock }) {
			after = append(after, waltz.After{Lock: r.lock, Pending: r.from.pending})
		}
	}
	if f.pending, err = t.p.log.Start(t.p.number, tx, after...); err != nil {
		return err
	}
	if len(after) > 0 {
		t.p.rested.Add(1)
	}
	t.p.addLocked(f, t.reads, now)
	t.passLocked(f.changes)
	return nil
}

// checkLocked returns ErrWait if the log would refuse the transaction, or if it is not its turn.
func (t *Ticket) checkLocked(changes []Change) (err error) {
	for _, r := range t.reads {
		if c := t.p.lines[r.id].last(t.at); c != nil && c.flight != r.from || r.from != nil && r.from.dead {
			err = t.want(r.id, false)
		}
	}
	if err != nil {
		t.lost.Add(1)
		return err
	}
	for i := range changes {
		l := t.p.lines[changes[i].id]
		if l != nil && l.holder != nil && l.holder != t && (changes[i].Read || l.holder.lost.Load() >= lossesMax) {
			err = t.want(l.lock, true)
		}
	}
	return err
}

// patience is how long a decision waits for one transaction in flight, and how long one may keep its turn.
const patience = time.Second

// Wait waits until it makes sense to execute again.
func (t *Ticket) Wait(ctx context.Context) error {
	if len(t.doubted) > 0 {
		t.lost.Add(1)
	}
	for _, f := range t.doubted {
		if err := t.await(ctx, f, nil); err != nil {
			return err
		}
	}
	t.doubted = nil
	if err := t.takeTurns(ctx); err != nil {
		return err
	}
	for _, lock := range t.wanted {
		if err := t.settle(ctx, lock); err != nil {
			return err
		}
	}
	return nil
}

// settle waits until the value of a row can be read.
func (t *Ticket) settle(ctx context.Context, lock lineID) error {
	t.p.mu.Lock()
	l := t.p.lines[lock]
	pause, c := l.pause(), l.last(t.at)
	t.p.mu.Unlock()
	if pause > 0 {
		over := time.NewTimer(pause)
		defer over.Stop()
		select {
		case <-over.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if c == nil || c.Known && !t.unknown {
		return nil
	}
	late := time.NewTimer(patience)
	defer late.Stop()
	return t.await(ctx, c.flight, late.C)
}

// await waits until decisions see a transaction, or the one to which it has lost.
func (t *Ticket) await(ctx context.Context, f *flight, late <-chan time.Time) error {
	select {
	case <-f.done:
		return t.p.waitFor(ctx, t.p.number, max(f.id, f.winner))
	case <-late:
		t.reckless = true
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
