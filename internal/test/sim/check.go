package sim

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/core/sequencer"
	"github.com/waltz-log/waltz/internal/core/session"
)

// violation says which rule was broken, and how. The simulator panics with it, and play
// recovers it.
type violation struct{ rule, text string }

func (v violation) Error() string { return v.rule + ": " + v.text }

// demand panics unless a rule holds.
func demand(holds bool, rule, format string, args ...any) {
	if !holds {
		panic(violation{rule: rule, text: fmt.Sprintf(format, args...)})
	}
}

// committed returns the last record that a server has ever known as committed.
func (w *world) committed() txn.ID { return txn.ID(len(w.truth)) - 1 }

// checkWritten checks a new record: a session writes each ID only once (I3). It also
// notes which record comes before it.
func (w *world) checkWritten(t *serverSession, r *rec) {
	at := place{r.id, r.stamp}
	if w.written[at] != nil {
		panic(violation{"I3", fmt.Sprintf("two servers write record %d in session %d", r.id, r.stamp)})
	}
	if n := len(t.own); n > 0 {
		r.prev = t.own[n-1]
	} else if r.id > 0 {
		r.prev = w.written[place{r.id - 1, t.leader.StampAt(r.id - 1)}]
	}
	w.written[at] = r
}

// checkRecords checks records that a replica takes. Each must follow the same record as
// where it was first written. So the ID and stamp of a record determine everything before
// it (I2).
func (w *world) checkRecords(s *storage, recs []*rec) {
	prev, last := (*rec)(nil), s.mem.state.Last
	if last >= 0 {
		prev = s.mem.log[last]
	}
	for _, r := range recs {
		if r.prev != prev || r.id != last+1 {
			panic(violation{"I2", fmt.Sprintf("s%d puts record %d of session %d behind record %d of another log", s.index+1, r.id, r.stamp, last)})
		}
		prev, last = r, r.id
	}
}

// checkTruncate checks what a replica drops. It must not drop records that it knows to be
// committed (P2), nor any other committed ones (P1). There is one exception: records that
// were just copied to it and are not installed yet. A repeated Truncate may drop them
// again.
func (w *world) checkTruncate(t *serverSession, s *storage, last txn.ID) {
	if known := s.mem.state.Committed; last < known {
		panic(violation{"P2", fmt.Sprintf("s%d drops records above %d, though it knows that %d is committed", s.index+1, last, known)})
	}
	if first := last + 1; !w.disaster && !t.givenUp() && (first < s.copied || s.mem.state.Installed == s.mem.state.Promised) &&
		first <= w.committed() && s.mem.log[first] == w.truth[first] {
		panic(violation{"P1", fmt.Sprintf("s%d drops record %d, which was committed", s.index+1, first)})
	}
}

// checkFence checks that a replica keeps its promise as long as it has its disk (I3).
func (w *world) checkFence(s *storage, id txn.SessionID) {
	if id < s.fence {
		panic(violation{"I3", fmt.Sprintf("s%d takes an append of session %d after it has promised %d", s.index+1, id, s.fence)})
	}
}

// checkRestarted checks that the disk has the last promise after a restart (P4).
func (w *world) checkRestarted(s *storage) {
	if s.disk.state.Promised < s.fence {
		panic(violation{"P4", fmt.Sprintf("s%d promised session %d and remembers %d", s.index+1, s.fence, s.disk.state.Promised)})
	}
	if c := s.disk.state; c.Installed > c.Promised || c.Committed > c.Last || c.Last != txn.ID(len(s.disk.log))-1 {
		panic(violation{"P4", fmt.Sprintf("s%d has a state that no replica can have", s.index+1)})
	}
}

// checkCommitted checks that a replica knows only committed records as committed (P2).
func (w *world) checkCommitted(t *serverSession, s *storage) {
	known := s.mem.state.Committed
	if w.disaster || known < 0 || t.givenUp() {
		return
	}
	if known > w.committed() || s.mem.log[known] != w.truth[known] {
		panic(violation{"P2", fmt.Sprintf("s%d thinks that its record %d is committed, but it is not", s.index+1, known)})
	}
}

// checkRegister checks that the sessions in M never go back (P4).
func (w *world) checkRegister(now, m *session.PartitionState) {
	if m.Session < now.Session || m.Opened < now.Opened || m.Generation < now.Generation {
		panic(violation{"P4", fmt.Sprintf("M goes back from session %d, opened %d to %d, %d", now.Session, now.Opened, m.Session, m.Opened)})
	}
}

// choice is called when a session has chosen a log. It checks that the log has everything
// that earlier sessions have committed (P1).
func (t *serverSession) choice() {
	if t.chosen {
		return
	}
	t.chosen = true
	t.w.note("%c: session %d has chosen a log that ends at %d", int64(t.server.letter()), int64(t.leader.Session()), int64(t.leader.High()))
	if t.givenUp() {
		return
	}
	for _, other := range t.w.sessions {
		if other.isOpen && !other.givenUp() && other.leader.Session() < t.leader.Session() {
			t.holds(other.learned)
		}
	}
}

// holds checks that the chosen log has a record that an earlier session has committed
// (P1).
func (t *serverSession) holds(id txn.ID) {
	if t.w.disaster || id < 0 {
		return
	}
	if id > t.w.committed() {
		panic(violation{"P3", fmt.Sprintf("a session that was given up goes on: it has committed record %d, but the log ends at %d", id, t.w.committed())})
	}
	if t.leader.High() < id || t.leader.StampAt(id) != t.w.truth[id].stamp {
		panic(violation{"P1", fmt.Sprintf("session %d has chosen a log that ends at %d, without record %d of session %d, which was committed",
			t.leader.Session(), t.leader.High(), id, t.w.truth[id].stamp)})
	}
}

// learn handles a new commit point of a session. It checks the new records, and then
// answers and feeds the clients.
func (t *serverSession) learn() {
	committed := t.leader.Committed()
	if committed <= t.learned {
		return
	}
	if !t.w.disaster && !t.givenUp() {
		t.learnUpTo(committed)
	}
	t.learned = committed
	t.w.note("%c: committed %d", int64(t.server.letter()), int64(committed))
	if t.serving() {
		t.server.process.seq.Commit(committed)
	}
	t.feedAll(committed)
}

func (t *serverSession) learnUpTo(committed txn.ID) {
	w := t.w
	t.checkSynced(committed)
	if known := min(committed, w.committed()); known >= 0 {
		t.agrees(known)
	}
	for id := w.committed() + 1; id <= committed; id++ {
		r := w.written[place{id, t.leader.StampAt(id)}]
		if r == nil || id > 0 && r.prev != w.truth[id-1] {
			panic(violation{"I2", fmt.Sprintf("session %d commits record %d behind another log", t.leader.Session(), id)})
		}
		w.truth = append(w.truth, r)
		w.checkTransaction(r)
	}
	for _, later := range w.sessions {
		if later.chosen && later.leader.Session() > t.leader.Session() {
			later.holds(committed)
		}
	}
}

// agrees checks that two servers never know different records as committed (P1, P6).
func (t *serverSession) agrees(id txn.ID) {
	if stamp := t.leader.StampAt(id); stamp != t.w.truth[id].stamp {
		panic(violation{"P1", fmt.Sprintf("session %d thinks that record %d of session %d is committed, but it is that of session %d", t.leader.Session(), id, stamp, t.w.truth[id].stamp)})
	}
}

// checkSynced checks that a committed record is, or was, on the disks of a majority of
// the members (I1).
func (t *serverSession) checkSynced(id txn.ID) {
	r := t.w.written[place{id, t.leader.StampAt(id)}]
	have, members := make([]session.Incarnation, 0, storagesMax), t.m.Members
	if len(members) == 0 {
		members = t.next.Members // the server believes that M has them
	}
	for _, m := range members {
		s, self := t.w.storage(m.Storage), m.Incarnation
		if self == 0 {
			self = s.disk.state.Self.Incarnation
		}
		if r != nil && !slices.Contains(have, self) && t.maySayThatItSynced(s, r) {
			have = append(have, self) // a disk with two names counts once
		}
	}
	if r == nil || !quorum.Reached(len(have), len(members)) {
		panic(violation{"I1", fmt.Sprintf("session %d commits record %d, which %d of %d members have synced", t.leader.Session(), id, len(have), len(members))})
	}
}

// maySayThatItSynced reports whether a storage may have answered that it synced a record.
// Either the record is on its disk now, or it was there once, and the session does not
// count the disk as it is now.
func (t *serverSession) maySayThatItSynced(s *storage, r *rec) bool {
	if r.id <= s.disk.state.Last && s.disk.log[r.id] == r {
		return true
	}
	return r.durable&s.bit != 0 && !t.leader.Counts(s.name, s.disk.state.Self)
}

// checkRecoverable checks what would happen if all processes ended now. Any majority of
// the members would have to choose a log with everything that was committed (P1). A bad
// majority exists if one vote lacks a committed record, and a majority of the votes is
// not better than this one.
func (w *world) checkRecoverable() {
	end := w.committed()
	if end < 0 || w.disaster {
		return
	}
	votes := w.votes[:0]
	lacking := false
	var seen uint16
	members := w.remembered().Members
	for _, m := range members {
		if s := w.storage(m.Storage); w.eligible(m) && seen&s.bit == 0 {
			seen |= s.bit
			d := &s.disk
			v := vote{s, d.state.Installed, d.state.Last, d.state.Last >= end && d.log[end] == w.truth[end]}
			lacking = lacking || !v.holds
			votes = append(votes, v)
		}
	}
	w.votes = votes
	if !lacking {
		return
	}
	for _, worst := range votes {
		n := 0
		for _, v := range votes {
			if v.installed < worst.installed || v.installed == worst.installed && v.last <= worst.last {
				n++
			}
		}
		if !worst.holds && quorum.Reached(n, len(members)) {
			panic(violation{"P1", fmt.Sprintf("a majority of members would choose the log of s%d: installed %d, last %d, without record %d, which was committed",
				worst.s.index+1, worst.installed, worst.last, end)})
		}
	}
}

// vote is the vote that a member's disk would have now.
type vote struct {
	s         *storage
	installed txn.SessionID
	last      txn.ID
	holds     bool // it has everything that was committed
}

// checkTransaction checks a transaction that was just committed. Its request was not
// committed before (I4) and not refused (P6), and its locks were not taken since the
// state that it was computed from (I5).
func (w *world) checkTransaction(r *rec) {
	a := r.try
	if a.committed != txn.None {
		panic(violation{"I4", fmt.Sprintf("request %d is committed as %d and as %d", a.n, a.committed, r.id)})
	}
	a.committed = r.id
	if r.id > 0 && !w.timeless[r.id-1] {
		demand(r.time >= w.truth[r.id-1].time, "time", "record %d is older than the one before it", r.id)
	}
	if a.refused && !a.forgotten() {
		panic(violation{"P6", fmt.Sprintf("request %d was refused and is committed as %d", a.n, r.id)})
	}
	for _, l := range a.locks {
		if taken := w.lastTaken[l.Hash-1]; l.Mode.Checks() && !a.rests(l.Hash) && taken > a.hwm {
			panic(violation{"I5", fmt.Sprintf("request %d of high-water mark %d is committed as %d, though %d took its lock", a.n, a.hwm, r.id, taken)})
		}
	}
	w.checkBases(r)
	w.mark(r)
}

// mark remembers the locks that a committed record has taken.
func (w *world) mark(r *rec) {
	for _, l := range r.try.locks {
		if l.Mode.Marks() {
			w.lastTaken[l.Hash-1] = r.id
		}
	}
}

// answer sends a client the result of its attempt. Except for an unknown one, it is final,
// so it must be true (I8, P6).
func (w *world) answer(t *serverSession, try *attempt, a answer) {
	if try.forgotten() {
		return
	}
	if !w.disaster && !t.givenUp() {
		w.checkAnswer(try, a)
	}
	w.note("%c answers request %d: %d (%d)", int64(t.server.letter()), int64(try.n), int64(a.what), int64(a.id))
	w.push(&packet{kind: attemptAnswered, t: t, c: try.c, try: try, answer: a})
}

func (w *world) checkAnswer(try *attempt, a answer) {
	switch a.what {
	case committedAnswer:
		if a.id > w.committed() || w.truth[a.id].try != try {
			panic(violation{"I1", fmt.Sprintf("request %d is answered with %d, which is not committed or another's", try.n, a.id)})
		}
	case conflictAnswer, staleAnswer:
		try.refused = true
		if try.committed != txn.None {
			panic(violation{"P6", fmt.Sprintf("request %d is refused and was committed as %d", try.n, try.committed)})
		}
		if a.id > w.committed() {
			panic(violation{"I8", fmt.Sprintf("request %d is refused because of %d, which is not committed", try.n, a.id)})
		}
	}
}

// checkBeyond is called when a client's high-water mark is beyond the log of a session. Then
// another session must have opened. If the server could still confirm that its log ends
// there, it would refuse the attempt for good (I8).
func (w *world) checkBeyond(t *serverSession, try *attempt) {
	if w.disaster || t.givenUp() {
		return
	}
	current := func(storage string) bool {
		s := w.storage(storage)
		return t.leader.Counts(storage, s.mem.state.Self) && s.mem.state.Promised == t.leader.Session()
	}
	demand(!t.leader.Majority(current), "I8", "request %d of high-water mark %d is beyond the log of session %d, which no other has replaced", try.n, try.hwm, t.leader.Session())
}

// checkPublished checks that a server publishes only what was committed (I6).
func (w *world) checkPublished(t *serverSession, f *sequencer.Frame) {
	if w.disaster || t.givenUp() {
		return
	}
	for r := range f.Records.Trusted() {
		if r.ID > w.committed() || w.truth[r.ID].stamp != r.Stamp {
			panic(violation{"I6", fmt.Sprintf("record %d of session %d is published, and not committed", r.ID, r.Stamp)})
		}
	}
}

// checkFed checks that only committed records are fed (I6).
func (w *world) checkFed(t *serverSession, recs []*rec) {
	if w.disaster || t.givenUp() {
		return
	}
	for _, r := range recs {
		if r.id > w.committed() || w.truth[r.id] != r {
			panic(violation{"I6", fmt.Sprintf("record %d of session %d is fed, and not committed", r.id, r.stamp)})
		}
	}
}

// checkRead checks that a storage returns the records that were committed (I2).
func (w *world) checkRead(t *serverSession, s *storage, last txn.ID) {
	if !w.disaster && !t.givenUp() && s.mem.log[last] != w.truth[last] {
		panic(violation{"I2", fmt.Sprintf("s%d is read from, and has another record %d than was committed", s.index+1, last)})
	}
}

// checkReceived checks that a subscriber gets the next record (I6).
func (w *world) checkReceived(c *client, r *rec) {
	if r.id != c.hwm+1 {
		panic(violation{"I6", fmt.Sprintf("client %d at %d is fed record %d", c.index+1, c.hwm, r.id)})
	}
}

// checkReadIndex checks the answer to a question for the end of the log. It must include
// everything that was committed before the question.
func (w *world) checkReadIndex(r *round) {
	if !w.disaster && !r.t.givenUp() && r.committed < r.truth {
		panic(violation{"read index", fmt.Sprintf("session %d answers %d, when %d was committed", r.t.leader.Session(), r.committed, r.truth)})
	}
}
