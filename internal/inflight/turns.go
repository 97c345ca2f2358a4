package inflight

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/timely"
)

// turns is a decision's place in the lines. Most decisions never need one. Turns are taken in the order of their
// locks, so no two decisions wait for each other.
type turns struct {
	lost    atomic.Int32 // how often others have come between
	lists   atomic.Bool  // it has lost to the writer of a list
	wanted  []lineID     // for which it has had to wait, in order
	queues  bool         // it takes their turns
	unknown bool         // it has met a change whose value it can't use
	held    []*line      // whose turn it has had; it is over if the line has another holder
	granted chan struct{}

	joined, deadline time.Time // when its caller has come, and when it leaves
}

// lossesMax is how often others may come between before a decision keeps them out.
const lossesMax = 3

func (t *turns) want(lock lineID, queue bool) error {
	if i, has := slices.BinarySearch(t.wanted, lock); !has {
		t.wanted = slices.Insert(t.wanted, i, lock)
	}
	t.queues = t.queues || queue
	return ErrWait
}

func (t *turns) lose(lock lineID, unknown bool) error {
	t.lost.Add(1)
	t.unknown = t.unknown || unknown
	return t.want(lock, unknown)
}

// wantLists asks for the turns of all lists that the execution has read.
func (t *Ticket) wantLists() {
	t.lists.Store(true)
	t.unknown = true
	for _, r := range t.reads {
		if r.list {
			_ = t.want(r.id, true)
		}
	}
}

// excludes reports whether the decision's turns also keep out those who change a row without reading it.
func (t *turns) excludes() bool { return t.lost.Load() >= lossesMax || t.lists.Load() }

// takeTurns waits for the turn of each lock that the decision wants.
func (t *Ticket) takeTurns(ctx context.Context) error {
	if !t.queues && t.lost.Load() < lossesMax {
		return nil
	}
	t.p.mu.Lock()
	if t.joined.IsZero() {
		t.joined = timely.Arrival(ctx)
		t.deadline, _ = ctx.Deadline()
	}
	kept := 0
	for kept < len(t.held) && t.held[kept].lock == t.wanted[kept] && t.held[kept].holder == t {
		kept++
	}
	t.releaseLocked(kept, nil)
	longest := t.longestLocked()
	t.p.mu.Unlock()

	if kept == 0 && longest > 0 { // it would hold up the earlier lines while it waits there
		if err := t.takeTurn(ctx, t.wanted[longest]); err != nil {
			return err
		}
		kept = t.takeEarlier(longest)
	}
	for _, lock := range t.wanted[kept:] {
		if err := t.takeTurn(ctx, lock); err != nil {
			return err
		}
	}
	return nil
}

// longestLocked returns the index of the wanted lock for which most decisions wait.
func (t *Ticket) longestLocked() (longest int) {
	most := 0
	for i, lock := range t.wanted {
		if l := t.p.lines[lock]; l != nil && len(l.waiting) > most {
			longest, most = i, len(l.waiting)
		}
	}
	return longest
}

// takeEarlier takes the turns of the first n wanted locks, if all are free, and returns how many the ticket has then.
// Otherwise it gives up its turn at the next one. It is old enough to get that again soon.
func (t *Ticket) takeEarlier(n int) int {
	t.p.mu.Lock()
	defer t.p.mu.Unlock()
	if slices.ContainsFunc(t.wanted[:n], func(lock lineID) bool { return t.p.lines[lock] != nil && t.p.lines[lock].holder != nil }) {
		t.releaseLocked(0, nil)
		return 0
	}

	for i, lock := range t.wanted[:n] {
		l := t.p.useLocked(lock)
		t.p.grantLocked(l, t)
		t.held = slices.Insert(t.held, i, l)
	}
	return n + 1
}

func (t *Ticket) takeTurn(ctx context.Context, lock lineID) error {
	if t.join(lock) {
		return nil
	}
	select {
	case <-t.granted:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx) // End takes it out of the line
	}
}

// join puts the ticket into a line, and reports whether it is its turn.
func (t *Ticket) join(lock lineID) bool {
	t.p.mu.Lock()
	defer t.p.mu.Unlock()
	l := t.p.useLocked(lock)
	t.held = append(t.held, l)
	if l.holder == nil {
		t.p.grantLocked(l, t)
		return true
	}
	if t.granted == nil {
		t.granted = make(chan struct{}, 1)
	}
	i, _ := l.placeOf(t)
	l.waiting = slices.Insert(l.waiting, i, t)
	l.late = min(l.late, i)
	return false
}

func (l *line) placeOf(t *Ticket) (i int, waits bool) {
	return slices.BinarySearchFunc(l.waiting, t, func(a, b *Ticket) int { return cmp.Compare(a.age, b.age) })
}

// leave takes a ticket out of the line, if it waits there.
func (l *line) leave(t *Ticket) {
	i, waits := l.placeOf(t)
	if !waits {
		return
	}
	l.waiting = slices.Delete(l.waiting, i, i+1)
	if i < l.late {
		l.late--
	}
}

func (p *Partition) grantLocked(l *line, t *Ticket) {
	l.holder = t
	l.since = time.Now()
	l.tenure = time.AfterFunc(patience, func() { // the decision may wait for one that waits here
		p.mu.Lock()
		defer p.mu.Unlock()
		if l.holder == t {
			p.nextLocked(l)
		}
	})
}

// spareTurns is how many turns must fit before the deadline of a decision that gets one.
const spareTurns = 3

// nextLocked ends the holder's turn. It goes to the oldest decision that has enough time left, or else to the newest one.
func (p *Partition) nextLocked(l *line) {
	l.tenure.Stop()
	l.holder = nil
	if len(l.waiting) > 0 {
		needed := spareTurns * time.Since(l.since)
		for l.late < len(l.waiting) && timely.IsLate(l.waiting[l.late].joined, l.waiting[l.late].deadline, needed) {
			l.late++
		}
		next := l.waiting[min(l.late, len(l.waiting)-1)]
		l.leave(next)
		p.grantLocked(l, next)
		next.noteTurnLocked(l)
		next.granted <- struct{}{}
	}
}

// releaseLocked leaves the lines from one on. If the ticket has had the turn of one for nothing, everybody in it
// goes on at once. So decisions that only read a row, or decline, don't stay in a convoy.
func (t *Ticket) releaseLocked(from int, forNothing func(*line) bool) {
	for _, l := range t.held[from:] {
		if l.holder != t {
			l.leave(t)
		} else {
			if forNothing != nil && forNothing(l) {
				for _, other := range l.waiting {
					other.granted <- struct{}{}
				}
				l.waiting, l.late = nil, 0
			}
			t.p.nextLocked(l)
		}
		t.p.leaveLocked(l)
	}
	t.held = t.held[:from]
}

// passLocked ends all turns, after a transaction was sent.
func (t *Ticket) passLocked(changes []Change) {
	t.releaseLocked(0, func(l *line) bool {
		// Executions on the tables cost too much to let all go at once.
		return !t.opaque && !slices.ContainsFunc(changes, func(c Change) bool { return c.line == l })
	})
}

// StepAside passes each turn to the next decision alone. It is for a decision that has not finished: if
// the whole line continued, all would execute at once, and all but one would lose.
func (t *Ticket) StepAside() {
	t.p.mu.Lock()
	defer t.p.mu.Unlock()
	t.releaseLocked(0, nil)
}

// End gives up all that the decision holds.
func (t *Ticket) End() {
	t.releaseOwn()
	if len(t.held) > 0 || t.round != nil {
		t.p.mu.Lock()
		defer t.p.mu.Unlock()
		t.passLocked(nil)
		t.leaveRoundLocked()
	}
}
