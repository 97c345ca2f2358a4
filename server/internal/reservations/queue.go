package reservations

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Reservation is a request for locks. Only its [Queue] may use it after [Queue.Add].
type Reservation struct {
	by        txn.Contender
	locks     lockSet
	grant     func(contended bool)
	end       func()
	contended bool // it has waited for another contender
}

// New returns a request for some locks. Without any, it is for all locks. The queue calls grant at
// most once. It calls end when it drops the reservation by itself.
func New(by txn.Contender, locks []txn.Lock, grant func(contended bool), end func()) *Reservation {
	r := &Reservation{by: by, grant: grant, end: end}
	r.locks = lockSet{whole: len(locks) == 0, uses: make(map[txn.LockHash]use, len(locks))}
	for _, l := range locks {
		r.locks.add(l.Hash, useOf(l.Mode))
	}
	return r
}

func (r *Reservation) excludes(by txn.Contender, locks []txn.Lock) bool {
	return r.by != by && r.locks.excludes(locks)
}

func (r *Reservation) isRival(other *Reservation) bool {
	return r.by != other.by && r.locks.overlaps(&other.locks)
}

// Attempt is an attempt that is held.
type Attempt struct {
	By    txn.Contender
	Locks []txn.Lock
	Bytes int
	// Continue hands the attempt to the sequencer, and Refuse answers it instead. The queue calls one
	// of them, once.
	Continue, Refuse func()

	overdue bool // a reservation that excludes it was granted after it had arrived
}

// Queue has the reservations of one partition, and the attempts that wait for them. It is not safe
// for concurrent use, and the functions that it calls must not call it.
type Queue struct {
	granted  []*Reservation
	requests []*Reservation // in the order of their arrival
	held     []*Attempt     // in the order of their arrival
	bytes    int            // of the held attempts
	bytesMax int
	changed  bool // something may continue
}

// NewQueue returns a queue that holds attempts up to a number of bytes.
func NewQueue(bytesMax int) *Queue { return &Queue{bytesMax: bytesMax} }

// Add queues a request. [Queue.Advance] grants it.
func (q *Queue) Add(r *Reservation) {
	q.requests = append(q.requests, r)
	q.changed = true
}

// Remove ends a reservation or withdraws its request, if the queue still has it.
func (q *Queue) Remove(r *Reservation) {
	q.granted = slices.DeleteFunc(q.granted, func(other *Reservation) bool { return other == r })
	q.requests = slices.DeleteFunc(q.requests, func(other *Reservation) bool { return other == r })
	q.changed = true
}

// Excludes reports whether an attempt should be held.
func (q *Queue) Excludes(by txn.Contender, locks []txn.Lock) bool {
	if by == 0 {
		return false
	}
	for _, r := range q.granted {
		if r.excludes(by, locks) {
			return true
		}
	}
	return false
}

// Hold queues an attempt. It returns false if there is no room. Then the attempt should continue.
func (q *Queue) Hold(a *Attempt) bool {
	if q.bytes+a.Bytes > q.bytesMax {
		return false
	}
	q.bytes += a.Bytes
	q.held = append(q.held, a)
	q.granted = slices.DeleteFunc(q.granted, func(r *Reservation) bool {
		if r.by != a.By {
			return false
		}
		r.end()
		q.changed = true
		return true
	})
	return true
}

// Advance lets attempts continue, and then grants requests.
func (q *Queue) Advance() {
	if !q.changed {
		return
	}
	q.changed = false
	q.held = slices.DeleteFunc(q.held, q.tryContinue)
	if len(q.requests) == 0 || slices.ContainsFunc(q.held, func(a *Attempt) bool { return a.overdue }) {
		return
	}
	var ahead lockSet // of all that a request must wait for
	for _, r := range q.granted {
		ahead.addAll(&r.locks)
	}
	q.requests = slices.DeleteFunc(q.requests, func(r *Reservation) bool {
		free := !ahead.overlaps(&r.locks)
		ahead.addAll(&r.locks)
		if free {
			q.grant(r)
		} else if !r.contended {
			r.contended = slices.ContainsFunc(q.granted, r.isRival)
		}
		return free
	})
}

func (q *Queue) grant(r *Reservation) {
	for _, a := range q.held {
		a.overdue = a.overdue || r.excludes(a.By, a.Locks)
	}
	q.granted = append(q.granted, r)
	r.grant(r.contended)
}

func (q *Queue) tryContinue(a *Attempt) bool {
	if q.Excludes(a.By, a.Locks) {
		return false
	}
	q.bytes -= a.Bytes
	a.Continue()
	return true
}

// Clear ends all reservations and requests, and refuses the held attempts.
func (q *Queue) Clear() {
	for _, r := range slices.Concat(q.granted, q.requests) {
		r.end()
	}
	for _, a := range q.held {
		a.Refuse()
	}
	*q = Queue{bytesMax: q.bytesMax}
}
