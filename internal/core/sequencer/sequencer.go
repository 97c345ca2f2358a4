package sequencer

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/locktable"
	"github.com/waltz-log/waltz/internal/core/requests"
)

// Options are the limits of a partition. All are required.
type Options struct {
	Partition    txn.Partition
	DataBytesMax int // of one transaction
	LocksMax     int // of one transaction

	FrameBytesMax    int // of one frame; a larger record gets a frame of its own
	InFlightBytesMax int // of the frames that wait to be committed; see Room

	// WindowTransactions is the number of transactions whose request IDs and locks are
	// remembered. It is a power of two.
	WindowTransactions int
	LockMarksMax       int // how many locks are remembered
}

// Client is whoever waits for answers. Its value must be comparable. The sequencer only
// passes it on.
type Client any

// Owner runs a sequencer. The sequencer calls it, and it must not call back.
type Owner interface {
	// Publish is called with each committed frame, in order, before its transactions are
	// answered.
	Publish(f *Frame)
	// Answer gives the final answer to an attempt that Take has accepted.
	Answer(a Answer)
}

// Answer answers one attempt, or several of the same client that were committed together.
type Answer struct {
	To      Client
	Seq     uint64 // the client's number of the first attempt
	Count   uint32 // number of attempts with consecutive numbers; above 1 only if Committed or Contended
	Outcome Outcome
	ID      txn.ID // see Outcome
}

// Outcome says what became of an attempt.
type Outcome uint8

// The outcomes. The first ones are those of an [Answer]. [Sequencer.Take] returns Accepted,
// or one of the last ones.
const (
	Committed Outcome = 1 + iota // ID is the transaction, or the first one of several
	Contended                    // like Committed; another client has lately lost on one of its write locks
	Again                        // it was sent before, and committed as ID
	Conflict                     // transaction ID took one of its locks
	Stale                        // it was computed from a state below the floor, which is ID
	Unknown                      // it may be committed, now or later

	Accepted     // its answer comes through Owner.Answer, or has already come
	Beyond       // its high-water mark is beyond the end of the log, as this session knows it
	Forgotten    // it was sent before, perhaps so long ago that only the log can tell
	MarkTooOld   // it may be a late copy: the client must send it with a newer high-water mark
	TooLarge     // its data exceeds DataBytesMax
	TooManyLocks // its locks exceed LocksMax
	TooEarly     // it rests on a request that is not there, but may still come
	Sealed       // it is not in the log, and the log is sealed
	Diverged     // it was computed from transactions that the log has lost
	KeysUnknown  // it may repeat a transaction whose key is not known now; only from TakeOnce
)

// Sequencer orders the transactions of one partition. Use New to make one, and Open before
// the first Take. It is not safe for concurrent use.
type Sequencer struct {
	o     Options
	owner Owner

	session   txn.SessionID
	first     txn.ID        // ID of the session's first transaction
	next      txn.ID        // ID of the next transaction
	stamp     txn.SessionID // of the last transaction
	committed txn.ID
	time      txn.Timestamp // of the last transaction, and of the next ones
	locks     *locktable.Table
	window    *requests.Window
	flights   flights
	frame     Frame // is being built; Records is nil if there is none
	expected  int   // see Expect
	waiting   int   // answers that wait for another transaction
	sealed    bool
	losers    losers
	scratch   []txn.Lock
	named     []txn.LockHash // memory of unnamed
	others    []txn.Lock     // the same
}

// inFlightShare limits the transactions in flight to about a quarter of those that are
// remembered. So a transaction is committed long before it is forgotten, and the floors
// always name committed transactions.
const inFlightShare = 4

// New returns a sequencer that remembers nothing yet.
func New(o Options, owner Owner) *Sequencer {
	s := &Sequencer{o: o, owner: owner, committed: txn.None}
	s.Forget(0)
	return s
}

// Next returns the ID that the next transaction gets.
func (s *Sequencer) Next() txn.ID { return s.next }

// Time returns the timestamp of the next transaction.
func (s *Sequencer) Time() txn.Timestamp { return s.time }

// Committed returns the last committed transaction.
func (s *Sequencer) Committed() txn.ID { return s.committed }

// Floors returns the highest transactions that the lock table and the request window have
// forgotten.
func (s *Sequencer) Floors() (locks, requests txn.ID) { return s.locks.Floor(), s.window.Floor() }

// InFlight returns how many transactions wait to be committed.
func (s *Sequencer) InFlight() int { return s.flights.transactions }

// Room reports whether more attempts may be taken. While it returns false, the caller must
// let clients wait (I9).
func (s *Sequencer) Room() bool {
	return s.flights.bytes < s.o.InFlightBytesMax && s.flights.transactions+s.waiting < s.o.WindowTransactions/inFlightShare
}

// Advance sets the partition's clock to that of the machine. It never sets it back, so that
// transactions can be found by their time.
func (s *Sequencer) Advance(now txn.Timestamp) { s.time = max(s.time, now) }

// SetSealed says whether Take refuses all attempts that are not in the log.
func (s *Sequencer) SetSealed(sealed bool) { s.sealed = sealed }

// Expect says that the records of the next attempts will have at most n bytes together. So
// a frame gets enough memory at once, and not too much.
func (s *Sequencer) Expect(n int) { s.expected = n }

// Take handles an attempt with the client's number seq. Its data is copied. If the log was
// searched for the attempt, it is not there below the ID searched. Otherwise searched is 0.
//
// If Take returns Accepted, the attempt is answered through Owner.Answer. Otherwise the
// caller must answer it.
func (s *Sequencer) Take(from Client, seq uint64, a *txn.Attempt, searched txn.ID) Outcome {
	if a.Floor() >= s.next {
		return Beyond
	}
	if id, ok := s.window.Lookup(a.Request); ok {
		s.await(id, wait{Answer{from, seq, 1, Again, id}, a.Request})
		return Accepted
	}
	if floor := s.window.Floor(); a.Floor() < floor && searched <= floor {
		if a.Resend {
			return Forgotten
		}
		return MarkTooOld
	}
	if a.Diverged { // only now, because a server that ignores stamps may have committed it (I8)
		return Diverged
	}
	if s.sealed { // only now: an earlier sending may have been committed before the seal (I8)
		return Sealed
	}
	if refused := s.excessive(a); refused != 0 {
		return refused
	}
	locks := s.withKeyLock(a)
	if len(a.After) > 0 {
		return s.takeAfter(from, seq, a, locks)
	}
	verdict, id := s.locks.Check(locks, a.ClientHWM)
	s.decide(from, seq, a, locks, verdict, id)
	return Accepted
}

// decide takes or refuses an attempt, as the verdict on its locks says.
func (s *Sequencer) decide(from Client, seq uint64, a *txn.Attempt, locks []txn.Lock, verdict locktable.Verdict, id txn.ID) {
	switch verdict {
	case locktable.Conflict:
		s.noteLoss(from, a)
		s.await(id, wait{Answer{from, seq, 1, Conflict, id}, a.Request})
	case locktable.Stale:
		s.await(s.next-1, wait{Answer{from, seq, 1, Stale, id}, a.Request})
	default:
		s.take(from, seq, a, locks)
	}
}

// excessive returns the limit that an attempt exceeds, or 0. Limits may have been lowered
// since the attempt was first sent, and a committed transaction must not be refused (I8). So
// this is checked only for attempts that are not in the log.
func (s *Sequencer) excessive(a *txn.Attempt) Outcome {
	switch {
	case len(a.Data) > s.o.DataBytesMax:
		return TooLarge
	case max(len(a.Locks), len(a.After)) > s.o.LocksMax:
		return TooManyLocks
	}
	return 0
}

// withKeyLock returns the attempt's locks and a write lock for its business key. Two clients
// may send the same key before either view shows it. With the lock, only one of the
// transactions commits. The lock is part of the record, so a digest has it, too. The result
// is valid until the next call.
func (s *Sequencer) withKeyLock(a *txn.Attempt) []txn.Lock {
	if len(a.Key) == 0 {
		return a.Locks
	}
	s.scratch = append(append(s.scratch[:0], a.Locks...), txn.Lock{Hash: txn.HashKey(a.Key), Mode: txn.LockWrite})
	return s.scratch
}

// take gives an attempt its ID and writes it into the current frame. This is the only copy
// of its data.
func (s *Sequencer) take(from Client, seq uint64, a *txn.Attempt, locks []txn.Lock) {
	size := record.Size(len(locks), len(a.Key), len(a.Data))
	if s.frame.Records != nil && len(s.frame.Records)+size > s.o.FrameBytesMax {
		s.Flush()
	}
	f := &s.frame
	if f.Records == nil {
		*f = Frame{Records: make(record.Frame, 0, max(size, min(s.expected, s.o.FrameBytesMax))), First: s.next}
	}
	rec := record.Record{
		Partition: s.o.Partition, ID: s.next, Stamp: s.session, Time: s.time,
		Request: a.Request, Header: a.Header, Key: a.Key, Data: a.Data,
	}
	f.Records = record.Append(f.Records, &rec, locks)
	f.Last = s.next
	outcome := Committed
	if s.losers.won(from, a.Locks, s.time) {
		outcome = Contended
	}
	f.answer(from, seq, s.next, outcome)
	s.locks.Take(locks, s.next)
	s.window.Add(a.Request)
	s.next, s.stamp = s.next+1, s.session
}

// Flush ends the current frame, so that Unsent returns it.
func (s *Sequencer) Flush() {
	f := s.frame
	if f.Records == nil {
		return
	}
	s.frame = Frame{}
	// Most of the attempts were refused. The frame may be cached for long, so copy it into
	// less memory.
	if cap(f.Records) > 2*len(f.Records) {
		f.Records = slices.Clone(f.Records)
	}
	s.flights.push(f)
}

// Unsent returns the next frame that must be sent to the storages, or nil if there is none.
// The frame is valid until the next call of another method, its records for ever.
func (s *Sequencer) Unsent() *Frame {
	if s.flights.unsent == 0 {
		return nil
	}
	f := &s.flights.list[len(s.flights.list)-s.flights.unsent]
	s.flights.unsent--
	return f
}

// await answers w when transaction id is committed, or at once if it already is.
func (s *Sequencer) await(id txn.ID, w wait) {
	f := s.flights.find(id)
	if s.frame.Records != nil && id >= s.frame.First {
		f = &s.frame
	}
	if f == nil {
		s.owner.Answer(w.Answer)
		return
	}
	f.waits = append(f.waits, w)
	s.waiting++
}

// Commit says that everything up to a transaction is committed. It publishes the frames up to
// there, and gives the answers that waited for them.
func (s *Sequencer) Commit(id txn.ID) {
	for len(s.flights.list) > 0 && s.flights.list[0].Last <= id {
		f := s.flights.pop()
		s.committed = f.Last
		s.owner.Publish(&f)
		for _, one := range f.spans {
			s.owner.Answer(Answer{one.to, one.seq, one.count, one.outcome, one.first})
		}
		s.waiting -= len(f.waits)
		for i := range f.waits {
			s.owner.Answer(f.waits[i].Answer)
		}
	}
}

// GiveUp answers everything that is in flight as unknown. The frames stay in flight.
func (s *Sequencer) GiveUp() {
	s.Flush()
	for i := range s.flights.list {
		f := &s.flights.list[i]
		for _, one := range f.spans {
			for n := range uint64(one.count) {
				s.owner.Answer(Answer{one.to, one.seq + n, 1, Unknown, 0})
			}
		}
		for _, w := range f.waits {
			s.owner.Answer(Answer{w.To, w.Seq, 1, Unknown, 0})
		}
		s.waiting -= len(f.waits)
		f.spans, f.waits = nil, nil
	}
}
