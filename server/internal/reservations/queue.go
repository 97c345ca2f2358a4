package reservations

import (
	"slices"

	"github.com/waltz-log/waltz/internal/txn"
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

// Attempt is an attempt that is held.
type Attempt struct {
	By    txn.Contender
	Locks []txn.Lock
	Bytes int
	// Continue hands the attempt to the sequencer, and Refuse answers it instead. The queue calls one
	// of them, once.
	Continue, Refuse func()
}

// entry is a place in the queue. One of its fields is nil.
type entry struct {
	request *Reservation
	attempt *Attempt
}

// Queue has the reservations of one partition, and the attempts that wait for them. It is not safe
// for concurrent use, and the functions that it calls must not call it.
type Queue struct {
	granted  []*Reservation
	waiting  []entry
	bytes    int // of the held attempts
	bytesMax int
	changed  bool // something may continue
}

// NewQueue returns a queue that holds attempts up to a number of bytes.
func NewQueue(bytesMax int) *Queue { return &Queue{bytesMax: bytesMax} }

// Add queues a request. [Queue.Advance] grants it.
func (q *Queue) Add(r *Reservation) {
	q.waiting = append(q.waiting, entry{request: r})
	q.changed = true
}

// Remove ends a reservation or withdraws its request, if the queue still has it.
func (q *Queue) Remove(r *Reservation) {
	q.granted = slices.DeleteFunc(q.granted, func(other *Reservation) bool { return other == r })
	q.waiting = slices.DeleteFunc(q.waiting, func(e entry) bool { return e.request == r })
	q.changed = true
}

// Excludes reports whether an attempt should be held.
func (q *Queue) Excludes(by txn.Contender, locks []txn.Lock) bool {
	if by == 0 {
		return false
	}
	for _, r := range q.granted {
		if r.by != by && r.locks.excludes(locks) {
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
	q.waiting = append(q.waiting, entry{attempt: a})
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

// Advance lets attempts continue and grants requests, in the order of the queue.
func (q *Queue) Advance() {
	if !q.changed {
		return
	}
	q.changed = false
	var ahead lockSet // of all that a request must wait for
	for _, r := range q.granted {
		ahead.addAll(&r.locks)
	}
	q.waiting = slices.DeleteFunc(q.waiting, func(e entry) bool {
		if e.request != nil {
			return q.tryGrant(e.request, &ahead)
		}
		return q.tryContinue(e.attempt, &ahead)
	})
}

func (q *Queue) tryGrant(r *Reservation, ahead *lockSet) bool {
	waits := ahead.overlaps(&r.locks)
	ahead.addAll(&r.locks)
	if waits {
		r.contended = r.contended || slices.ContainsFunc(q.granted, func(other *Reservation) bool {
			return other.by != r.by && other.locks.overlaps(&r.locks)
		})
		return false
	}
	q.granted = append(q.granted, r)
	r.grant(r.contended)
	return true
}

func (q *Queue) tryContinue(a *Attempt, ahead *lockSet) bool {
	if q.Excludes(a.By, a.Locks) {
		ahead.addMarks(a.Locks)
		return false
	}
	q.bytes -= a.Bytes
	a.Continue()
	return true
}

// Clear ends all reservations and requests, and refuses the held attempts.
func (q *Queue) Clear() {
	for _, r := range q.granted {
		r.end()
	}
	for _, e := range q.waiting {
		if e.request != nil {
			e.request.end()
		} else {
			e.attempt.Refuse()
		}
	}
	*q = Queue{bytesMax: q.bytesMax}
}
