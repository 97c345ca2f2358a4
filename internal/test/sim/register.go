package sim

import (
	"slices"

	"github.com/waltz-log/waltz/internal/core/session"
)

// register is the partition's metadata, M, with its version.
type register struct {
	m       session.PartitionState
	version int
}

// metadata returns the register that a server uses: that of the cluster, or a copy.
func (s *server) metadata() *register {
	if s.copy != nil {
		return s.copy
	}
	return &s.w.register
}

// compareAndSet changes M if its version is still the one that was read (rule 1).
func (w *world) compareAndSet(t *serverSession, m session.PartitionState, version int) bool {
	r := t.server.metadata()
	if version != r.version {
		w.note("%c: M was changed by somebody else", int64(t.server.letter()))
		return false
	}
	w.checkRegister(&r.m, &m)
	w.checkStart(t, &r.m, &m)
	w.learners.join(&r.m, &m)
	r.m, r.version = m, r.version+1
	if m.Session == m.Opened {
		w.latest = m
	}
	w.note("%c: M := session %d, opened %d", int64(t.server.letter()), int64(m.Session), int64(m.Opened))
	w.remark(func() string { return "   members " + describeMembers(m.Members) })
	return true
}

func describeMembers(members []session.Member) string {
	s := ""
	for _, m := range members {
		s += " " + m.Storage + "#" + number(uint64(m.Incarnation)) + ":" + number(uint64(m.Installed))
	}
	return "[" + s + " ]"
}

// setTarget changes M's target, as an operator does. It returns false if nothing changes.
func (w *world) setTarget(target []string) bool {
	if slices.Equal(target, w.register.m.Target) {
		return false
	}
	for _, s := range w.storages {
		if !slices.Contains(target, s.name) && w.learning(s) {
			w.learners.Abandoned++
		}
	}
	w.register.m.Target = target
	w.register.version++
	w.note("the operator changes the target, version %d", int64(w.register.version))
	w.remark(func() string { return "   target " + join(target) })
	w.touch()
	return true
}

// touch lets all servers hear later that M was changed.
func (w *world) touch() {
	for _, s := range w.servers {
		if s.current != nil && !s.current.ended {
			w.push(&packet{kind: touchTimer, t: s.current})
		}
	}
}
