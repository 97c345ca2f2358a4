package sim

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// setBack makes the mistakes that operators can make with backups of the metadata. It
// replaces M by an older one, or lets a server work on a copy while others use M.
// Sometimes the operator brings M up to date.
func (w *world) setBack(a action) bool {
	switch r := &w.register; a.b % 8 {
	case 0, 1:
		if r.settled() {
			w.saved = &register{m: r.m.Clone(), version: 1}
			w.note("M is backed up: session %d, opened %d", int64(r.m.Session), int64(r.m.Opened))
		}
		return false
	case 2, 3:
		if w.saved == nil {
			return false
		}
		r.m = w.saved.m.Clone()
		r.version++
		w.note("M is restored: session %d, opened %d", int64(r.m.Session), int64(r.m.Opened))
		for _, s := range w.servers { // servers are stopped before the metadata is restored
			if s.copy == nil && s.current != nil && !s.current.ended {
				s.current.ended = true
				w.push(&packet{kind: reopenTimer, server: s})
			}
		}
	case 4, 5, 6:
		s := w.servers[int(a.a)%len(w.servers)]
		from := s.metadata()
		if a.a&0x10 != 0 && w.saved != nil {
			from = w.saved
		}
		if !from.settled() {
			return false
		}
		s.copy = &register{m: from.m.Clone(), version: int(w.number()) << 20} // so that changes under way don't fit the copy
		w.note("%c works on a copy of M: session %d, opened %d", int64(s.letter()), int64(from.m.Session), int64(from.m.Opened))
		if a.a&0x20 != 0 && s.current != nil && !s.current.ended { // two servers begin at the same time
			w.servers[(s.index+1)%len(w.servers)].open()
		}
		s.open()
	case 7:
		s := w.servers[int(a.a)%len(w.servers)]
		if s.metadata().old(w) == nil {
			return false
		}
		w.renew(s.metadata())
		w.touch()
	}
	return true
}

// settled reports whether M may be copied now. If a session is claimed but not open yet,
// it could open later, and the copy would not know. This case is excluded, see
// docs/internals/replication.md.
func (r *register) settled() bool { return len(r.m.Members) > 0 && r.m.Opened == r.m.Session }

// copied reports whether a server works on a copy of M. During that time, no disk is
// lost. A lost disk has forgotten its promises, and then only M knows about them. But now
// there are two of M.
func (w *world) copied() bool {
	return slices.ContainsFunc(w.servers, func(s *server) bool { return s.copy != nil })
}

// old returns an error if a register is older than the storages. The operator's command
// uses the same check.
func (r *register) old(w *world) error {
	var told []session.Told
	for _, s := range w.storages {
		told = append(told, s.mem.state.Promise().Told(s.name))
	}
	_, err := r.m.Compare(told)
	return err
}

// renew brings a register up to date, like internal/ops/admin. All storages answer and
// promise one session that is above all others. Nothing that was committed may be missing
// afterwards.
func (w *world) renew(r *register) {
	id := r.m.Session
	for _, s := range w.storages {
		s.up, s.room = true, hasRoom
		id = max(id, s.mem.state.Promised)
	}
	id += 1 + w.draw()
	var held []session.Held
	for _, s := range w.storages {
		s.write(entry{promise: id, committed: txn.None})
		s.sync(1)
		s.fence = max(s.fence, id)
		held = append(held, session.Held{Storage: s.name, Promise: s.disk.state.Promise()})
	}
	r.m = r.m.Renew(id, held)
	r.version++
	w.renewed++
	w.latest = r.m.Clone()
	w.note("the operator brings M up to date: session %d, opened %d", int64(id), int64(r.m.Opened))
	w.remark(func() string {
		return fmt.Sprintf("   members %s, target %v", describeMembers(r.m.Members), r.m.Target)
	})
	w.checkRecoverable()
}

// oneMetadata corrects the mistakes. All servers use the cluster's metadata again. If it
// is old, or names too many disks that are gone, the operator brings it up to date.
func (w *world) oneMetadata() {
	for _, s := range w.servers {
		s.copy = nil
	}
	kept := 0
	for _, m := range w.register.m.Members {
		if w.eligible(m) {
			kept++
		}
	}
	if w.register.old(w) != nil || kept < len(w.register.m.Members)/2+1 {
		w.renew(&w.register)
	}
	w.latest = w.register.m.Clone()
}

// draw returns the random part of a session number. If there are copies of M, it is so
// large that no two are the same. Otherwise it is 0, so that the output is easier to
// read.
func (w *world) draw() txn.SessionID {
	if !w.old {
		return 0
	}
	n := (w.number() + w.seed<<20) * 0x9E3779B97F4A7C15
	return txn.SessionID((n ^ n>>29) >> 24)
}
