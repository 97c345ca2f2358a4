// Package ring implements a queue in a ring buffer. The buffer doubles its size when it is
// full, and never shrinks. So its users must limit what they put in.
package ring

import "sort"

// Queue holds elements in the order in which they were added. The zero value is an empty
// queue. It is not safe for concurrent use.
type Queue[T any] struct {
	slots []T // length is a power of two, or 0
	head  int
	n     int
}

// slotsMin is the size of the ring after the first Push.
const slotsMin = 8

// Len returns the number of elements.
func (q *Queue[T]) Len() int { return q.n }

// At returns a pointer to element i. Element 0 is the oldest. The pointer is valid until
// the next Push, Pop or Remove.
func (q *Queue[T]) At(i int) *T { return &q.slots[(q.head+i)&(len(q.slots)-1)] }

// Push adds an element at the end.
func (q *Queue[T]) Push(v T) {
	if q.n == len(q.slots) {
		q.grow()
	}
	q.n++
	*q.At(q.n - 1) = v
}

// Pop removes and returns the oldest element. The queue must not be empty.
func (q *Queue[T]) Pop() T { return q.Remove(0) }

// Remove removes and returns element i. It moves all older elements, so it is fast near
// the front.
func (q *Queue[T]) Remove(i int) T {
	v := *q.At(i)
	for ; i > 0; i-- {
		*q.At(i) = *q.At(i - 1)
	}
	var zero T
	*q.At(0) = zero
	q.head = (q.head + 1) & (len(q.slots) - 1)
	q.n--
	return v
}

// Search returns the index of the first element for which ok is true, or Len if there is
// none. ok must be false for all elements before that one, and true for all after it.
func (q *Queue[T]) Search(ok func(*T) bool) int {
	return sort.Search(q.n, func(i int) bool { return ok(q.At(i)) })
}

func (q *Queue[T]) grow() {
	slots := make([]T, max(slotsMin, 2*len(q.slots)))
	for i := range q.n {
		slots[i] = *q.At(i)
	}
	q.slots, q.head = slots, 0
}
