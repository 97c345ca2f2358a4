package gatetest

import (
	"container/heap"
	"math"
	"time"
)

// kind is how a server shares itself among requests.
type kind int

const (
	waits   kind = iota // any number of requests run at full speed
	workers             // a fixed number run, and the others queue
	cpu                 // all run, and share a fixed number of cores
	batches             // those that have queued during one commit share the next
)

func (k kind) String() string { return [...]string{"waits", "workers", "cpu", "batches"}[k] }

// agenda is a heap of things, the earliest first.
type agenda[T any] []entry[T]

type entry[T any] struct {
	at    float64
	order int
	what  T
}

func (a agenda[T]) Len() int      { return len(a) }
func (a agenda[T]) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *agenda[T]) Push(x any)   { *a = append(*a, x.(entry[T])) }

func (a agenda[T]) Less(i, j int) bool {
	if a[i].at != a[j].at {
		return a[i].at < a[j].at
	}
	return a[i].order < a[j].order
}

func (a *agenda[T]) Pop() any {
	last := (*a)[len(*a)-1]
	*a = (*a)[:len(*a)-1]
	return last
}

// job is the server's work for one request.
type job struct {
	cost    float64 // seconds at full speed
	done    func()
	active  bool
	dropped bool
}

// server is what all routes of all instances share. Its times are in seconds.
type server struct {
	kind  kind
	width int     // workers, cores, or the largest batch
	fixed float64 // the cost of a batch, without that of its requests
	speed float64 // 0 in a pause

	now      float64
	progress float64      // the work that a job would have got if it had always been active
	ends     agenda[*job] // the active jobs, by the progress at which they end
	active   int
	queue    []*job
	started  int
}

func (s *server) rate() float64 {
	if s.kind == cpu && s.active > s.width {
		return s.speed * float64(s.width) / float64(s.active)
	}
	return s.speed
}

// nextEnd returns when the next job ends, unless something changes.
func (s *server) nextEnd() float64 {
	for len(s.ends) > 0 && s.ends[0].what.dropped {
		heap.Pop(&s.ends)
	}
	if len(s.ends) == 0 || s.speed == 0 {
		return math.Inf(1)
	}
	return s.now + max(s.ends[0].at-s.progress, 0)/s.rate()
}

// advance lets time pass, at most until nextEnd.
func (s *server) advance(to float64) {
	s.progress += (to - s.now) * s.rate()
	s.now = to
}

// endNext ends the job that is due.
func (s *server) endNext() {
	j := heap.Pop(&s.ends).(entry[*job]).what
	j.active = false
	s.active--
	s.startQueued()
	j.done()
}

func (s *server) add(j *job) {
	s.queue = append(s.queue, j)
	s.startQueued()
}

// drop forgets a job whose caller has left. A commit that has begun continues.
func (s *server) drop(j *job) {
	if j.active && s.kind == batches {
		return
	}

	j.dropped = true
	if j.active {
		s.active--
		s.startQueued()
	}
}

func (s *server) startQueued() {
	room := math.MaxInt
	switch {
	case s.kind == batches && s.active > 0:
		return
	case s.kind == batches, s.kind == workers:
		room = s.width - s.active
	}

	var starting []*job
	batchCost := s.fixed
	for len(s.queue) > 0 && len(starting) < room {
		if j := s.queue[0]; !j.dropped {
			starting = append(starting, j)
			batchCost += j.cost
		}
		s.queue = s.queue[1:]
	}

	for _, j := range starting {
		cost := j.cost
		if s.kind == batches {
			cost = batchCost
		}
		j.active = true
		s.active++
		s.started++
		heap.Push(&s.ends, entry[*job]{at: s.progress + cost, order: s.started, what: j})
	}
}

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }
