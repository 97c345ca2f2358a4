package monitor

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Limits bound the number of attempts without an answer, and the bytes of their
// bodies. An attempt larger than Bytes is accepted when there is no other.
type Limits struct {
	Attempts int
	Bytes    int
}

// Monitor holds the attempts of one client.
type Monitor struct {
	limits   Limits
	attempts int // number of attempts that count for the limits
	bytes    int
	held     list
	unrouted list // attempts whose partition has no known owner
	parked   list
	resting  list
	owners   []*Lane  // owner of each partition; nil if there is none
	recent   []txn.ID // by partition: the highest mark that a server has asked for
	added    uint64   // number of attempts that were ever added
	done     []*Attempt
}

// New returns a monitor without attempts. No partition has an owner yet.
func New(partitions int, limits Limits) *Monitor {
	return &Monitor{limits: limits, owners: make([]*Lane, partitions), recent: slices.Repeat([]txn.ID{txn.None}, partitions)}
}

// NewLane adds a server. It owns no partition and has no stream.
func (m *Monitor) NewLane() *Lane { return &Lane{monitor: m} }

// Add adds a new attempt, or one that was dropped and is wanted again.
func (m *Monitor) Add(a *Attempt) {
	a.abandoned = false
	if a.order == 0 {
		m.added++
		a.order = m.added
	}
	m.add(a)
}

func (m *Monitor) add(a *Attempt) {
	if a.Chain != nil {
		a.State = Fresh
		m.follow(a)
		if o, doomed := a.doom(); doomed {
			m.answer(a, o)
			return
		}
	}
	// An attempt with followers is never held, because they may be what fills the limits.
	if (m.held.n > 0 || !m.fits(a)) && !a.followed() {
		a.State = Held
		m.held.insert(a)
		return
	}
	m.admit(a)
}

func (m *Monitor) fits(a *Attempt) bool {
	return m.attempts == 0 || m.attempts < m.limits.Attempts && m.bytes+a.size() <= m.limits.Bytes
}

func (m *Monitor) admit(a *Attempt) {
	a.admitted = true
	m.attempts++
	m.bytes += a.size()
	a.State = Waiting
	m.queueOf(a).insert(a)
}

// queueOf returns the queue for an attempt: that of its partition's owner, if there
// is one.
func (m *Monitor) queueOf(a *Attempt) *list {
	if lane := m.owners[a.Partition]; lane != nil {
		return &lane.waiting
	}
	return &m.unrouted
}

// answer ends an attempt that is in no queue.
func (m *Monitor) answer(a *Attempt, o Outcome) {
	a.Outcome = o
	m.done = append(m.done, a)
	m.leave(a, Answered)
}

// ended is called for a sent attempt that did not get its final answer. It removes the
// attempt if there is no reason to send it again, and reports whether it did.
func (m *Monitor) ended(a *Attempt) bool {
	if o, doomed := a.doom(); doomed {
		m.answer(a, o)
		return true
	}
	if a.unwanted() {
		m.leave(a, Dropped)
		return true
	}
	return false
}

// leave removes an attempt from the limits, and lets held ones in.
func (m *Monitor) leave(a *Attempt, s State) {
	a.State = s
	if a.admitted {
		a.admitted = false
		m.attempts--
		m.bytes -= a.size()
	}
	if a.Chain != nil {
		m.part(a)
	}
	for h := m.held.head; h != nil && m.fits(h); h = m.held.head {
		m.held.remove(h)
		m.admit(h)
	}
}

// Route sets the owners of all partitions, and moves the waiting attempts to them.
// Attempts that were sent stay where they are. Their server answers them, or refuses
// them because it is not the owner.
func (m *Monitor) Route(owners []*Lane) {
	var moved list
	for i, lane := range m.owners {
		if lane != nil && lane != owners[i] {
			lane.evict(txn.Partition(i), &moved)
		}
	}
	for a := m.unrouted.head; a != nil; a = m.unrouted.head {
		m.unrouted.remove(a)
		moved.insert(a)
	}
	copy(m.owners, owners)
	for a := moved.head; a != nil; a = moved.head {
		moved.remove(a)
		m.queueOf(a).insert(a)
	}
}

// Release queues the attempts that were refused for now.
func (m *Monitor) Release() {
	for a := m.parked.tail; a != nil; a = m.parked.tail {
		m.parked.remove(a)
		a.State = Waiting
		m.queueOf(a).insert(a)
	}
}

// Stalled returns the number of attempts that wait for Route or Release.
func (m *Monitor) Stalled() int { return m.unrouted.n + m.parked.n }

// Unanswered returns the number of attempts that count for the limits, and their
// bytes.
func (m *Monitor) Unanswered() (attempts, bytes int) { return m.attempts, m.bytes }

// Abandon says that nobody waits for an attempt any more. It returns the attempt's
// state:
//
//   - Answered: Outcome has the answer.
//   - Dropped: the attempt was removed. It was not committed, unless Unsure is true.
//   - Sent: the answer may still come.
//   - Any other: it is Unsure, and goes on because others rest on it.
func (m *Monitor) Abandon(a *Attempt) State {
	a.abandoned = true
	if a.Chain != nil && !a.Unsure && a.list != nil {
		a.Chain.withdrawn = true
	} else if a.list == nil || a.followed() {
		return a.State
	}
	a.list.remove(a)
	m.leave(a, Dropped)
	return a.State
}

// Adopt says that somebody waits for an abandoned attempt again. If it was dropped, or
// its answer is Undecided, it is added again. Adopt returns the attempt's state. If it
// is Answered, Outcome has the answer.
func (m *Monitor) Adopt(a *Attempt) State {
	a.abandoned = false
	if a.State == Answered && a.Undecided() {
		a.State, a.Trouble = Dropped, a.Outcome
	}
	if a.Chain != nil && a.Chain.withdrawn { // its followers were refused, so it must stay out
		a.State, a.Outcome = Answered, a.unfounded()
	}
	if a.State == Dropped {
		m.Add(a)
	}
	return a.State
}

// TakeDone returns the attempts that were answered since the last call. The slice is
// valid until the next call of any method.
func (m *Monitor) TakeDone() []*Attempt {
	done := m.done
	m.done = m.done[:0]
	return done
}

// Held returns the number of attempts that wait because the limits are reached.
func (m *Monitor) Held() int { return m.held.n }

// Resting returns the number of attempts that wait for others that they rest on.
func (m *Monitor) Resting() int { return m.resting.n }

// Shut removes all attempts, because the client closes. It returns those that
// somebody waits for. They are Dropped, and those that were sent are Unsure. Others may be
// in TakeDone.
func (m *Monitor) Shut(lanes []*Lane) []*Attempt {
	for _, l := range lanes {
		l.Break()
	}
	all := m.held.drain(nil)
	for _, l := range lanes {
		all = l.waiting.drain(all)
	}
	all = m.resting.drain(m.parked.drain(m.unrouted.drain(all)))
	for _, a := range all {
		a.State, a.admitted = Dropped, false
	}
	m.attempts, m.bytes = 0, 0
	return all
}
