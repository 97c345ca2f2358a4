// Package ambient finds the decision that is being executed on the calling goroutine, for reads that
// were given another context than the decision's.
//
// Go has no cheap identity of a goroutine. So a [Tracker] is off until it is needed: a search of the
// call stack tells a read that it is inside a decision, and turns the tracker on. Executions that have
// begun before are repeated. Programs that pass the right context never pay for it.
package ambient

import (
	"bytes"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// Tracker knows which D each goroutine executes. The zero value is ready, and all methods may be called
// concurrently.
type Tracker[D any] struct {
	on        atomic.Bool
	untracked atomic.Int64 // calls of Run that have begun while it was off
	running   sync.Map     // a *D for the number of a goroutine
}

// Run calls f on behalf of d. If missed is true, [Tracker.Find] may have failed to find d, so the
// result of f must not count. That happens only while the tracker is turned on.
func (t *Tracker[D]) Run(d *D, f func() error) (missed bool, err error) {
	if !t.on.Load() {
		t.untracked.Add(1)
		defer t.untracked.Add(-1)
		err = marked(f)
		return t.on.Load(), err
	}
	id := goroutine()
	if outer, nested := t.running.Swap(id, d); nested {
		defer t.running.Store(id, outer)
	} else {
		defer t.running.Delete(id)
	}
	return false, marked(f)
}

// Find returns the D on whose behalf the caller runs, or nil. foreign says that the caller runs on behalf
// of another tracker's.
func (t *Tracker[D]) Find() (d *D, foreign bool) {
	if !slices.Contains(callers(), marker) {
		return nil, false
	}
	t.on.Store(true)
	found, _ := t.running.Load(goroutine())
	d, _ = found.(*D)
	return d, d == nil && t.untracked.Load() == 0
}

//go:noinline
func marked(f func() error) error { return f() }

// marker is the address to which a function returns that marked has called.
var marker = func() (pc uintptr) {
	_ = marked(func() error {
		var pcs [1]uintptr
		runtime.Callers(2, pcs[:])
		pc = pcs[0]
		return nil
	})
	return pc
}()

// callers returns the whole call stack.
func callers() []uintptr {
	for size := 64; ; size *= 4 {
		pcs := make([]uintptr, size)
		if n := runtime.Callers(0, pcs); n < size {
			return pcs[:n]
		}
	}
}

// goroutine returns the number of the calling goroutine. A stack trace begins with "goroutine 17 [".
func goroutine() string {
	trace := make([]byte, 32)
	trace = trace[:runtime.Stack(trace, false)]
	return string(bytes.Fields(trace)[1])
}
