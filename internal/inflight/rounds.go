package inflight

import (
	"context"
	"maps"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// rounds lets instances alternate on the rows that several of them write all the time. Such a row is
// contended. The decisions that read one gather, and share one reservation of all contended rows: a
// round. While it lasts, those of other instances gather for theirs. Partition.mu guards the fields.
type rounds struct {
	suspects  map[lineID]struct{} // written by one transaction that has lost a conflict
	since     time.Time           // when suspects was emptied
	contended map[lineID]*contendedRow
	streak    streak

	next   *round // decisions wait for it
	open   *round // decisions may join it without waiting
	number uint64 // of rounds so far
	calm   int    // rounds in a row that have not waited for another instance
}

type contendedRow struct {
	lock waltz.LockID
	used uint64 // number of the round in which a decision has last read it
}

// round is one reservation, with the decisions that share it. It ends when they have their answers.
type round struct {
	begun    chan struct{}      // closed when the members may execute
	reserved *waltz.Reservation // nil before it begins, or if it has none
	members  int
	unsent   int         // founders that have not sent their transactions; others join until it is 0
	watchdog *time.Timer // ends it if the founders make no progress
	release  func()      // sends what its founders have started; nil before it begins
	extension
}

// membership is a decision's place in a round.
type membership struct {
	needsRound bool
	round      *round
	founder    bool // it has waited for the round, and counts in unsent

	readContended bool // in any execution
}

const (
	// suspectLife is the time within which two losses make a row contended.
	suspectLife = 50 * time.Millisecond
	suspectsMax = 1024
	// calmMax is after how many calm rounds no row counts as contended any more.
	calmMax = 8
	// unusedMax is after how many rounds without a reader a row is no longer contended.
	unusedMax = 32
)

// noteConflictLocked records that a transaction has lost a conflict. The log does not say on which row.
// Rows that it has only read are skipped, or a row that every decision reads would become contended.
func (p *Partition) noteConflictLocked(changes []Change, sent, now time.Time) {
	r := &p.rounds
	nextLoss := 2 * max(p.latency, now.Sub(sent)) // an instance that is far away may never have committed
	if now.Sub(r.since) > suspectLife+nextLoss || len(r.suspects) >= suspectsMax {
		clear(r.suspects)
		r.since = now
	}

	known := len(r.contended)
	for i := range changes {
		c := &changes[i]
		if !c.Read || r.contended[c.id] != nil {
			continue
		}
		if _, again := r.suspects[c.id]; !again {
			r.suspects[c.id] = struct{}{}
		} else if len(r.contended) < p.locksMax {
			if len(r.contended) == known { // the rows of one transaction count once
				r.streak.lost(c.Lock.Name)
			}
			r.contended[c.id] = &contendedRow{lock: c.Lock, used: r.number}
			r.calm = 0
		}
	}
}

// mayReadLocked reports whether the decision may read a row now. Otherwise it must wait for a round.
func (t *Ticket) mayReadLocked(id lineID, lock waltz.LockID) bool {
	r := &t.p.rounds
	row := r.contended[id]
	if row == nil && len(r.contended) < t.p.locksMax && r.streak.guess(lock.Name) {
		row = &contendedRow{lock: lock}
		r.contended[id] = row
		t.loading = false // the rival would use the row up during the load
	}
	if row == nil {
		return true
	}
	row.used = r.number
	t.readContended = true
	t.needsRound = t.loading || !t.joinOpenLocked()
	return !t.needsRound
}

// joinOpenLocked joins the open round, if there is one. It reports whether the decision is in a round.
func (t *Ticket) joinOpenLocked() bool {
	if open := t.p.rounds.open; t.round == nil && open != nil {
		t.round = open
		open.members++
	}
	return t.round != nil
}

// awaitRound joins a round, and waits until it has begun. The first member asks for the reservation.
func (t *Ticket) awaitRound(ctx context.Context) error {
	t.needsRound = false
	t.p.mu.Lock()
	if len(t.p.rounds.contended) == 0 || t.joinOpenLocked() {
		t.p.mu.Unlock()
		return nil
	}
	if !t.opaque { // members of an earlier round may need its turns, unless they have taken them before that round
		t.passLocked(nil)
	}
	locks, first := t.foundLocked()
	t.p.mu.Unlock()
	if first {
		t.p.beginRound(t.round, t.at, t.reserve(ctx, t.p.contender, locks))
	}
	select {
	case <-t.round.begun:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// foundLocked joins the next round. If the decision is its first member, it returns what to reserve.
func (t *Ticket) foundLocked() (locks []waltz.Lock, first bool) {
	r := &t.p.rounds
	if first = r.next == nil; first {
		r.next = &round{begun: make(chan struct{})}
		locks = make([]waltz.Lock, 0, len(r.contended))
		for _, row := range r.contended {
			locks = append(locks, row.lock.Write())
		}
	}
	t.round = r.next
	t.founder = true
	t.round.members++
	t.round.unsent++
	return locks, first
}

// beginRound lets the members of the next round execute. asked is the position of its first member.
// reserved may be nil.
func (p *Partition) beginRound(next *round, asked waltz.ID, reserved *waltz.Reservation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.rounds
	if r.streak.guessed && reserved != nil && reserved.Last > asked {
		p.extendLocked(int64(reserved.Last - asked))
	}
	r.streak.guessed = false

	r.next = nil
	r.open = next
	r.number++
	r.calm++
	if reserved != nil && reserved.Contended {
		r.calm = 0
	}
	if r.calm >= calmMax {
		clear(r.contended)
	}
	maps.DeleteFunc(r.contended, func(_ lineID, row *contendedRow) bool { return r.number-row.used > unusedMax })
	next.reserved = reserved
	next.release = func() {}
	if next.unsent > 1 && next.keeper == nil { // otherwise the first member would get a flush of its own
		next.release = p.client.Hold(p.number)
		time.AfterFunc(p.latency, next.release)
	}
	p.watchLocked(next)
	close(next.begun)
}

// watchLocked ends a round if none of its founders sends for a while. So a slow decision does not keep
// the rows from other instances. If it then loses, it gets a reservation of its own.
func (p *Partition) watchLocked(r *round) {
	unsent := r.unsent
	r.watchdog = time.AfterFunc(pauseMax+4*p.latency, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if r.members > 0 && r.unsent < unsent {
			p.watchLocked(r)
		} else {
			p.endRoundLocked(r)
		}
	})
}

func (p *Partition) endRoundLocked(r *round) {
	r.watchdog.Stop()
	if r.reserved != nil {
		r.reserved.Release()
	}
	p.closeRoundLocked(r)
}

func (p *Partition) closeRoundLocked(r *round) {
	if r.release != nil {
		r.release()
	}
	if p.rounds.open == r {
		p.rounds.open = nil
	}
}

// sentLocked records that the decision has sent its transaction, or will send none in this round.
func (t *Ticket) sentLocked() {
	if !t.founder {
		return
	}
	t.founder = false
	t.round.unsent--
	if t.round.unsent == 0 {
		t.p.closeRoundLocked(t.round)
	}
}

// leaveRoundLocked leaves the decision's round, if it has one.
func (t *Ticket) leaveRoundLocked() {
	if t.round == nil {
		return
	}
	t.sentLocked()
	t.round.members--
	if t.round.members == 0 { // it has begun, because its first member stays until then
		t.p.endRoundLocked(t.round)
	}
	t.round = nil
}
