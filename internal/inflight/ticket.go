package inflight

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// ErrWait means that an execution must end. The decision calls [Ticket.Wait], and is executed again.
var ErrWait = errors.New("another decision of this instance comes first")

// Ticket is one decision, with all its executions. Only one goroutine at a time may use it.
type Ticket struct {
	p       *Partition
	age     uint64
	waitFor WaitFunc

	// Of the present execution.
	at      waltz.ID // the position of its values
	started uint64   // it sees the flights up to this one
	reads   []read
	few     [2]read  // room for them
	changes []Change // of the last transaction that it has tried to append

	doubted  []*flight // on which an execution rested that appended nothing
	plain    bool      // executions read only what is committed
	outdated bool      // see Outdated
	loading  bool      // see ExpectLoads
	opaque   bool      // see ReadsTables
	reckless bool      // it has waited for too long, and leaves everything to the log

	turns
	escalation
	membership
	diversion
}

// read is a row that an execution has read.
type read struct {
	lock waltz.LockID
	id   lineID
	from *flight // nil: from what is committed
	list bool    // it stands for a list of rows

	needless bool // the decision has read it only for the sake of others
}

// WaitFunc waits until the next execution of a decision sees a transaction.
type WaitFunc func(context.Context, waltz.Partition, waltz.ID) error

// Ticket begins a decision. Call [Ticket.End] at its end.
func (p *Partition) Ticket(waitFor WaitFunc) *Ticket {
	t := &Ticket{p: p, age: p.tickets.Add(1), waitFor: waitFor}
	t.reads = t.few[:0]
	return t
}

// ExpectLoads says that the decision may have to wait for the database. Until it first waits or appends, it then joins no round.
// At a contended row, it continues on committed values, and can't commit. So it loads its rows before it holds anybody up.
func (t *Ticket) ExpectLoads() { t.loading = true }

// Begin begins an execution on the values at a position. Its only error is ErrWait.
func (t *Ticket) Begin(at waltz.ID) error {
	if t.nextStep() {
		return ErrWait
	}
	t.at = at
	t.reads = t.reads[:0]
	return nil
}

// ReadsTables says that the execution depends on tables with some mark, which may be below its position. They lack what
// is in flight, so the decision can use no such value.
func (t *Ticket) ReadsTables(mark waltz.ID) {
	t.at = mark
	t.opaque = true
	t.unknown = true
}

// HasTurn reports whether other decisions may be waiting for this one.
func (t *Ticket) HasTurn() bool { return len(t.held) > 0 || t.round != nil || t.reserved != nil }

// alone reports whether the decision ignores the other decisions of this instance.
func (t *Ticket) alone() bool { return t.reckless || t.reserved != nil }

// Read returns the value that a transaction in flight gives a row. If there is none, the caller reads what is
// committed. slow says that new values of the row are seldom known, so that it is best to wait for its turn at once.
func (t *Ticket) Read(row Row, slow bool) (value any, inFlight bool, err error) {
	r := read{lock: row.Lock, id: row.lineID()}
	c, err := t.read(&r, row, slow)
	if c == nil {
		return nil, false, err
	}
	return c.Value, true, nil
}

// ReadList makes the decision depend on a list of rows, which the caller reads as it is committed. The
// list's writers take its lock without reading it, so its value in flight is never known.
//
// If a writer is in flight, the execution can't commit. It still continues, on committed values alone. So
// it finds the decision's other lists and loads its rows, before it holds up any writer.
func (t *Ticket) ReadList(row Row) error {
	_, err := t.read(&read{lock: row.Lock, id: row.lineID(), list: true}, row, false)
	return err
}

// read records a read. It returns the change in flight whose value the decision gets, or nil.
func (t *Ticket) read(r *read, row Row, slow bool) (from *Change, err error) {
	if !t.alone() {
		t.p.mu.Lock()
		from, err = t.inFlightLocked(r, row, slow)
		t.p.mu.Unlock()
	}
	if from != nil {
		r.from = from.flight
	}
	if err == nil {
		t.reads = append(t.reads, *r)
	}
	return from, err
}

func (t *Ticket) inFlightLocked(r *read, row Row, slow bool) (*Change, error) {
	if t.meetsBusyLocked(r) {
		return nil, t.want(r.id, true)
	}
	if l := t.p.lines[r.id]; t.opaque && l != nil { // only one such decision can commit in a round, so the others need none yet
		if l.holder != nil && l.holder != t {
			return nil, t.want(r.id, true)
		}
		if l.last(t.at) != nil {
			return nil, t.lose(r.id, true)
		}
	}
	if !t.mayReadLocked(r.id, r.lock) {
		if t.opaque {
			return nil, t.want(r.id, true)
		}
		if t.loading && t.continuePlain() {
			return nil, nil
		}
		return nil, ErrWait
	}
	if len(t.reads) == 0 { // the moment of an execution is that of its first read
		t.started = t.p.started.Load()
	}
	l := t.p.lines[r.id]
	c := l.last(t.at)
	if c != nil && !slow && !r.needless && (!c.Known || t.p.popular[r.id] > 0) {
		t.p.noteReaderLocked(r.id)
	}
	switch {
	case l == nil || t.plain:
		return nil, nil
	case slow && l.holder != nil && l.holder != t:
		return nil, t.want(r.id, true)
	case l.pause() > 0:
		return nil, t.want(r.id, false)
	case c == nil:
		return nil, nil
	case r.list:
		return nil, t.meetWriter(r.id)
	case !c.Known || c.Row != row:
		return nil, t.lose(r.id, true)
	case c.flight.number > t.started: // with it, the values would not be of one moment
		return nil, t.lose(r.id, false)
	}
	return c, nil
}

// continuePlain lets the execution continue on committed values, unless it has read others.
func (t *Ticket) continuePlain() bool {
	if slices.ContainsFunc(t.reads, func(r read) bool { return r.from != nil }) {
		return false
	}
	t.plain = true
	t.outdated = true
	return true
}

// meetWriter handles a list that has a writer in flight.
func (t *Ticket) meetWriter(list lineID) error {
	if t.continuePlain() {
		return nil
	}
	// It has read values in flight, which don't fit the committed list. If this is not its first such
	// list, there may be more, and the next execution finds them.
	t.plain = t.lists.Load()
	t.wantLists()
	return t.lose(list, true)
}

// Outdated reports whether an execution has read a list or a contended row as it is committed, although a
// transaction of this instance may be changing it.
func (t *Ticket) Outdated() bool { return t.outdated }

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
	for i := range changes {
		c := &changes[i]
		c.id = c.lineID()
		c.Known = c.Known && t.p.client != nil
	}
	t.changes = changes
	f, sent := &flight{changes: changes, done: make(chan struct{}), id: waltz.None, winner: waltz.None}, time.Now()
	if err := t.start(f, tx, sent); err != nil {
		return waltz.None, err
	}
	id, err := t.answer(ctx, f, tx)
	t.end(f, id, err, sent)
	if err != nil {
		t.lost.Add(1)
		t.loading = false
	}
	return id, err
}

// answer waits for the log's answer. A log that is no client gets the transaction only now.
func (t *Ticket) answer(ctx context.Context, f *flight, tx waltz.Transaction) (waltz.ID, error) {
	if f.pending == nil {
		return t.p.log.Append(ctx, t.p.number, tx)
	}
	return f.pending.Wait(ctx)
}

// start sends a transaction, unless another decision of this instance has come between.
func (t *Ticket) start(f *flight, tx waltz.Transaction, now time.Time) error {
	t.plain = false
	if t.needsRound && t.loading {
		return ErrWait
	}
	t.p.mu.Lock()
	defer t.p.mu.Unlock()
	t.p.seen = max(t.p.seen, t.at)
	if !t.alone() {
		if err := t.checkLocked(f.changes); err != nil {
			return err
		}
	}
	if err := t.sendLocked(f, tx); err != nil {
		return err
	}
	t.p.addLocked(f, t.reads, now)
	t.passLocked(f.changes)
	t.sentLocked()
	if t.round != nil {
		t.round.repayLocked()
	}
	return nil
}

// sendLocked queues a transaction in the client, on top of those whose values it has read.
func (t *Ticket) sendLocked(f *flight, tx waltz.Transaction) (err error) {
	if t.p.client == nil {
		return nil
	}
	tx.Contender = t.p.contender
	if t.reserved != nil {
		tx.Contender = t.contender
	}

	after := make([]waltz.After, 0, 4)
	for _, r := range t.reads {
		if r.from != nil && !slices.ContainsFunc(after, func(a waltz.After) bool { return a.Lock == r.lock }) {
			after = append(after, waltz.After{Lock: r.lock, Pending: r.from.pending})
		}
	}
	f.pending, err = t.p.client.Start(t.p.number, tx, after...)
	if err == nil && len(after) > 0 {
		t.p.rested.Add(1)
	}
	return err
}

// checkLocked returns ErrWait if the log would refuse the transaction, or if it is not its turn.
func (t *Ticket) checkLocked(changes []Change) (err error) {
	list := false
	for _, r := range t.reads {
		if c := t.p.lines[r.id].last(t.at); c != nil && c.flight != r.from || r.from != nil && r.from.dead {
			err = t.want(r.id, false)
			list = list || r.list
		}
	}
	if list {
		t.wantLists()
	}
	if err != nil {
		t.lost.Add(1)
		return err
	}
	for i := range changes {
		l := t.p.lines[changes[i].id]
		if l != nil && l.holder != nil && l.holder != t && (changes[i].Read || l.holder.excludes()) {
			err = t.want(l.lock, true)
		}
	}
	return err
}

// patience is how long a decision waits for one transaction in flight, and how long one may keep its turn.
const patience = time.Second

// Wait waits until it makes sense to execute again.
func (t *Ticket) Wait(ctx context.Context) error {
	t.loading = false
	if t.busyRow != nil && !t.told {
		t.told = true
		t.End()
		return ErrBusy
	}
	if t.due {
		if reserved, err := t.reserveOwn(ctx); reserved || err != nil {
			return err
		}
	}
	if t.needsRound && t.opaque { // its turns come first
		if err := t.awaitTurns(ctx); err != nil {
			return err
		}
	}
	if t.needsRound {
		if err := t.awaitRound(ctx); err != nil {
			return err
		}
	}
	if len(t.doubted) > 0 {
		t.lost.Add(1)
	}
	for _, f := range t.doubted {
		if err := t.await(ctx, f, nil); err != nil {
			return err
		}
	}
	t.doubted = nil
	if t.lost.Load() >= lossesMax { // next time, it may lose on any other row
		for _, r := range t.reads {
			_ = t.want(r.id, false)
		}
	}
	return t.awaitTurns(ctx)
}

// awaitTurns waits for the turns that the decision wants, and until it can read their rows.
func (t *Ticket) awaitTurns(ctx context.Context) error {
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
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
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
	if t.round != nil && t.round.release != nil { // it may hold that transaction back
		t.round.release()
	}
	select {
	case <-f.done:
		return t.waitFor(ctx, t.p.number, max(f.id, f.winner))
	case <-late:
		t.reckless = true
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
