package sim

import (
	"fmt"
	"strings"
)

// trace records what happens. It always computes a hash, so that two runs can be
// compared. If words is set, it also has a description.
type trace struct {
	hash  uint64
	words bool
	lines []string
}

const (
	hashStart = 14695981039346656037
	hashPrime = 1099511628211
)

func (t *trace) add(n uint64) { t.hash = (t.hash ^ n) * hashPrime }

// note records an event. Format and args are those of fmt.Sprintf.
func (w *world) note(format string, args ...int64) {
	w.trace.add(uint64(len(format))<<8 | uint64(format[0]))
	for _, a := range args {
		w.trace.add(uint64(a))
	}
	if w.trace.words {
		list := make([]any, len(args))
		for i, a := range args {
			list[i] = a
		}
		w.trace.lines = append(w.trace.lines, fmt.Sprintf(format, list...))
	}
}

// remark adds a line to the description, but not to the hash. It calls what only if there
// is a description.
func (w *world) remark(what func() string) {
	if w.trace.words {
		w.trace.lines = append(w.trace.lines, what())
	}
}

func (t *trace) String() string { return strings.Join(t.lines, "\n") }
