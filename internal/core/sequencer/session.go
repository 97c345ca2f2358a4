package sequencer

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/locktable"
	"github.com/waltz-log/waltz/internal/core/requests"
)

// Last returns the last transaction that the sequencer remembers, and its stamp. If the log
// of the next session has a transaction with this ID and stamp, the two agree up to there,
// and only what follows needs to be remembered.
func (s *Sequencer) Last() (txn.ID, txn.SessionID) { return s.next - 1, s.stamp }

// Forget empties the lock table and the request window. next is the first transaction that
// will be remembered.
func (s *Sequencer) Forget(next txn.ID) {
	s.locks = locktable.New(s.o.WindowTransactions, s.o.LockMarksMax, next-1)
	s.window = requests.New(s.o.WindowTransactions, next)
	s.next, s.stamp = next, 0
}

// StartAt treats the locks below the local start as forgotten. Call it before Open. The server of
// an earlier session may have read the log only from there, and called an attempt stale. A late
// copy of that attempt must not commit because this sequencer remembers more (I8).
func (s *Sequencer) StartAt(start txn.ID) { s.locks.RaiseFloor(start - 1) }

// Remember adds committed transactions. They must follow the last ones that were added.
func (s *Sequencer) Remember(d *Digest) {
	s.time = max(s.time, d.time)
	locks := d.locks
	for i, r := range d.requests {
		s.window.Add(r)
		for _, l := range locks[:d.counts[i]] {
			s.locks.Mark(l, d.First+txn.ID(i))
		}
		locks = locks[d.counts[i]:]
	}
	if d.Len() > 0 {
		s.next, s.stamp = s.window.Next(), d.stamp
	}
}

// Open begins a session. The sequencer must remember its log up to the end, which is
// transaction high with this stamp and time. The time is 0 if it is not known.
//
// Open answers what the last session has left in flight. No older session can add to the log
// any more (I3). So what is in the request window was committed, and the rest is unknown.
func (s *Sequencer) Open(session txn.SessionID, high txn.ID, stamp txn.SessionID, time txn.Timestamp) {
	s.Flush()
	s.session, s.next, s.stamp, s.committed, s.time = session, high+1, stamp, high, max(s.time, time)
	for len(s.flights.list) > 0 {
		f := s.flights.pop()
		s.resolve(&f)
	}
	s.waiting, s.expected = 0, 0
	s.first = high + 1
}

func (s *Sequencer) resolve(f *Frame) {
	spans := f.spans
	for r := range f.Records.Trusted() {
		if len(spans) == 0 { // perhaps GiveUp has answered them
			break
		}
		one := &spans[0]
		s.resolveOne(one.to, one.seq+uint64(r.ID-one.first), r.Request)
		if r.ID == one.first+txn.ID(one.count)-1 {
			spans = spans[1:]
		}
	}
	for _, w := range f.waits {
		s.resolveOne(w.To, w.Seq, w.request)
	}
}

func (s *Sequencer) resolveOne(to Client, seq uint64, r txn.RequestID) {
	a := Answer{To: to, Seq: seq, Count: 1, Outcome: Unknown}
	if id, ok := s.window.Lookup(r); ok {
		a.Outcome, a.ID = Committed, id
	}
	s.owner.Answer(a)
}
