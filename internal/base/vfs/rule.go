package vfs

import (
	"io/fs"
	"path"
)

// Rule makes calls of a Mem fail.
type Rule struct {
	Op    Op     // the operation that fails; empty means all
	Match string // pattern of path.Match for the current base name; empty means all
	Skip  int    // how many matching calls succeed first
	Times int    // how many calls fail after that; 0 means all
	Err   error  // the error that they return, wrapped in an fs.PathError; required

	hits int
}

// Inject adds a rule. If several rules make the same call fail, the call returns the
// error of the first one. A call that fails has no effect, except for a sync. After a
// failed sync, later syncs don't write the bytes that it should have written.
func (m *Mem) Inject(r Rule) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rules = append(m.rules, &r)
}

// ClearRules removes all rules.
func (m *Mem) ClearRules() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rules = nil
}

// injectedLocked counts a call. If a rule makes the call fail, it returns the error.
func (m *Mem) injectedLocked(op Op, name string) error {
	m.counts[op]++
	for _, r := range m.rules {
		if !r.matches(op, name) {
			continue
		}
		r.hits++
		if r.hits > r.Skip && (r.Times == 0 || r.hits <= r.Skip+r.Times) {
			return &fs.PathError{Op: string(op), Path: name, Err: r.Err}
		}
	}
	return nil
}

func (r *Rule) matches(op Op, name string) bool {
	if r.Op != "" && r.Op != op {
		return false
	}
	if r.Match == "" {
		return true
	}
	ok, err := path.Match(r.Match, path.Base(name))
	return ok && err == nil
}
