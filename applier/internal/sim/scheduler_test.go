package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"
)

// scheduler decides which blocked call continues, and keeps the trace.
type scheduler struct {
	random *rand.Rand // only for the test's own goroutine, and for the call that it has just released

	mu      sync.Mutex
	blocked []*call
	trace   []event
	failure string
}

// call is a goroutine that waits for the scheduler.
type call struct {
	instance int
	stack    uint64 // tells the goroutines of an instance apart
	ready    func() bool
	released chan struct{}
}

type event struct {
	format string
	args   []any
}

// callerKey is the key of a number in a context, which tells goroutines with the same stack apart.
type callerKey struct{}

// pause blocks until the scheduler chooses the caller, which it does only while ready is nil or true.
func (s *scheduler) pause(ctx context.Context, instance int, ready func() bool) error {
	number, _ := ctx.Value(callerKey{}).(uint64)
	c := &call{instance: instance, stack: stackHash() + number, ready: ready, released: make(chan struct{})}
	s.mu.Lock()
	s.blocked = append(s.blocked, c)
	s.mu.Unlock()
	select {
	case <-c.released:
		return nil
	case <-ctx.Done():
		s.remove(c)
		return ctx.Err()
	}
}

func (s *scheduler) remove(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked = slices.DeleteFunc(s.blocked, func(other *call) bool { return other == c })
}

// functionHashes has the hash of a function's name for each program counter.
var functionHashes sync.Map

// stackHash identifies the functions on the stack by their names, which don't depend on the build.
func stackHash() (hash uint64) {
	var counters [24]uintptr
	for _, pc := range counters[:runtime.Callers(3, counters[:])] {
		known, has := functionHashes.Load(pc)
		if !has {
			frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
			var h uint64
			for _, c := range frame.Function {
				h = 31*h + uint64(c)
			}
			known, _ = functionHashes.LoadOrStore(pc, h)
		}
		hash = 1_000_003*hash + known.(uint64)
	}
	return hash
}

// release lets one call continue, unless it is of the frozen instance. It reports whether there was one.
func (s *scheduler) release(frozen int) bool {
	s.mu.Lock()
	ready := slices.Clone(s.blocked)
	s.mu.Unlock()
	ready = slices.DeleteFunc(ready, func(c *call) bool { return c.instance == frozen || c.ready != nil && !c.ready() })
	if len(ready) == 0 {
		return false
	}
	slices.SortStableFunc(ready, func(a, b *call) int {
		return cmp.Or(cmp.Compare(a.instance, b.instance), cmp.Compare(a.stack, b.stack))
	})
	c := ready[s.random.IntN(len(ready))]
	s.remove(c)
	close(c.released)
	synctest.Wait()
	return true
}

// advance moves the virtual clock by a random time, so that no two timers are due together. The least
// time covers the applier's random pauses.
func (s *scheduler) advance(most time.Duration) {
	s.mu.Lock() // this orders all changes so far before the goroutines that timers wake
	by := time.Microsecond + time.Duration(s.random.Int64N(int64(most)))
	s.mu.Unlock()
	<-time.After(by)
	synctest.Wait()
}

func (s *scheduler) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *scheduler) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == "" {
		s.trace = append(s.trace, event{format, args})
	}
}

// fail records the first broken promise, which ends the schedule.
func (s *scheduler) fail(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = cmp.Or(s.failure, fmt.Sprintf(format, args...))
}

func (s *scheduler) failed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure != ""
}

func (s *scheduler) transcript() string {
	var text strings.Builder
	for _, e := range s.trace {
		fmt.Fprintf(&text, e.format+"\n", e.args...)
	}
	return text.String()
}
