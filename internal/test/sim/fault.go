package sim

import (
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/core/session"
)

// fault breaks something. It returns false if nothing was broken.
func (w *world) fault(a action) bool {
	switch a.op {
	case opCrash:
		w.victim(a).crash(a.b >> 1)
	case opWipe:
		return w.victim(a).wipe()
	case opBackup:
		for i, s := range w.storages {
			if a.a>>i&1 == 1 {
				s.backup = s.disk.clone()
				w.note("s%d is backed up", int64(s.index+1))
			}
		}
		return false
	case opRestore:
		return w.restore(a)
	case opLose:
		return w.loseSome(a)
	case opRepeat:
		return w.repeat(a)
	case opTimeout:
		return w.timeout(a)
	case opSplit:
		return w.split(a)
	case opMend:
		clear(w.cut[:])
		w.slow, w.silent = 0, 0
		for _, s := range w.storages {
			s.up, s.room = true, hasRoom
		}
		w.note("the network is whole, and all storages are up")
		return false
	case opSlow:
		w.slow = a.a & a.b & (1<<(storagesMax+serversMax) - 1)
		w.note("slow are %b", int64(w.slow))
		return w.slow != 0
	case opBreak:
		return w.breakLink(a)
	case opTarget:
		return w.setTarget(w.drawTarget(a.a, a.b))
	case opServerCrash:
		return w.crashServer(a)
	case opAssign:
		return w.assign(a)
	case opStrand:
		return w.strand(a)
	case opRestoreMember:
		return w.restoreMember(a)
	case opRepeatTruncate:
		return w.repeatTruncate(a)
	case opTakeOver:
		return w.takeOverUnnoticed(a)
	case opDisturbChange:
		return w.disturbChange(a)
	case opRecover:
		return w.forceRecover(a)
	case opMetadata:
		return w.setBack(a)
	case opRoom:
		return w.noRoom(a)
	case opVanish:
		return w.vanish(a)
	}
	return true
}

// victim picks a storage, often the one that answered last.
func (w *world) victim(a action) *storage {
	if a.b&1 == 0 && w.newest != nil {
		return w.newest
	}
	return w.storages[int(a.a)%len(w.storages)]
}

// needed reports whether a disk must not be lost now, because otherwise no session might
// ever open again.
func (w *world) needed(s *storage) bool {
	if w.copied() {
		return true
	}
	m := w.remembered()
	if w.reckless || w.disaster {
		return false
	}
	if len(m.Members) == 0 {
		return s.mem.state.Installed > 0 // it may become a member soon
	}
	return w.survivors(s) < len(m.Members)/2+1
}

// wipe replaces a disk by an empty one. It does nothing if the disk is needed.
func (s *storage) wipe() bool {
	if s.w.needed(s) {
		return false
	}
	s.w.learners.disturb(s)
	s.w.note("s%d is wiped", int64(s.index+1))
	s.format()
	return true
}

// restore replaces a disk by its older copy. Usually M shows that this disk is behind. If
// it does not, the operator resets the replica, so that it gets another incarnation. That is
// also needed if the copy has installed the open session, because M may be about to say so. In
// a disaster, nobody does that.
func (s *storage) restore() bool {
	if s.backup == nil || s.w.needed(s) {
		return false
	}
	s.w.learners.disturb(s)
	old := s.backup.clone()
	unseen := func(m session.Member) bool {
		return s.w.storage(m.Storage).process == s.process && m.Incarnation == old.state.Self.Incarnation && old.state.Installed >= m.Installed
	}
	m := &s.w.register.m
	late := old.state.Installed > 0 && old.state.Installed >= m.Opened
	if s.w.old || !s.w.disaster && (late || slices.ContainsFunc(m.Members, unseen)) {
		s.w.note("s%d is reset", int64(s.index+1))
		s.format()
		return true
	}
	s.w.note("s%d is put back to an older disk, installed %d, last %d", int64(s.index+1), int64(old.state.Installed), int64(old.state.Last))
	s.disk, s.journal, s.fence, s.copied = *old, nil, 0, math.MaxInt64
	s.restart()
	return true
}

// restore restores the older copy of one disk, or of several disks in a disaster.
func (w *world) restore(a action) bool {
	if !w.disaster {
		return w.storages[int(a.a)%len(w.storages)].restore()
	}
	some := false
	for i, s := range w.storages {
		some = a.a>>i&1 == 1 && s.restore() || some
	}
	return some
}

// loseSome drops a message, often the newest.
func (w *world) loseSome(a action) bool {
	n := len(w.flight)
	if n == 0 {
		return false
	}
	i := int(a.a) % n
	if a.b&1 == 0 {
		i = n - 1
	}
	if !w.flight[i].isMessage() {
		return false
	}
	p := w.take(i)
	w.note("a message of kind %d is lost", int64(p.kind))
	w.lose(p)
	return true
}

// repeat sends a message again that has arrived before.
func (w *world) repeat(a action) bool {
	p := w.past[int(a.a)%len(w.past)]
	if p == nil {
		return false
	}
	switch p.kind {
	case toStorage, fromStorage, appended, attemptSent, handOverSent:
		again := *p
		w.push(&again)
		w.note("a message of kind %d is repeated", int64(p.kind))
		return true
	}
	return false
}

// timeout lets a server give up a call while the request or the answer is still under
// way.
func (w *world) timeout(a action) bool {
	n := len(w.flight)
	for i := range n {
		p := w.flight[(int(a.a)+i)%n]
		if p.call != nil && p.isMessage() && !p.call.done {
			w.note("a call of kind %d times out", int64(p.kind))
			w.push(&packet{kind: callTimer, t: p.t, s: p.s, call: p.call, out: p.out})
			return true
		}
	}
	return false
}

// split cuts the network. It separates a server from some storages, from all except one,
// or from the metadata, or it separates one storage from everybody.
func (w *world) split(a action) bool {
	server, only := int(a.a)%(len(w.servers)+1), int(a.b>>2)%len(w.storages)
	switch a.b & 3 {
	case 0:
		for i := range w.cut[server] {
			w.cut[server][i] = a.a>>(i+2)&1 == 1 && a.b>>(i+2)&1 == 1
		}
	case 1:
		for i := range w.cut[server] {
			w.cut[server][i] = i != only
		}
		if a.a&0x80 != 0 {
			w.servers[(server+1)%len(w.servers)].reopen(false)
		}
	case 2:
		w.cut[server][storagesMax] = true // the metadata and the clients
	default:
		for i := range w.cut {
			w.cut[i][only] = true
		}
	}
	w.remark(func() string { return fmt.Sprintf("the network is split: %v", w.cut) })
	return true
}

func (w *world) breakLink(a action) bool {
	t := w.servers[int(a.a)%len(w.servers)].current
	if t == nil {
		return false
	}
	for i := range t.links {
		if l := t.links[(int(a.b)+i)%len(t.links)]; l != nil {
			w.note("the stream from %c to s%d breaks", int64(t.server.letter()), int64(l.s.index+1))
			if a.a&0x100 == 0 {
				l.queue = nil // otherwise, the appends that are under way still arrive
			}
			w.push(&packet{kind: linkTimer, t: t, s: l.s, link: l})
			return true
		}
	}
	return false
}

func (w *world) crashServer(a action) bool {
	s := w.servers[int(a.a)%len(w.servers)]
	if w.shared && a.b&2 == 0 {
		return s.stop()
	}
	if w.shared {
		return s.die()
	}
	if s.current == nil || s.current.ended {
		return false
	}
	w.note("%c crashes", int64(s.letter()))
	s.current.ended, s.process = true, newSequencing(w)
	if a.b&1 == 0 {
		s.prepared = nil // the next process may or may not know it
	}
	w.push(&packet{kind: reopenTimer, server: s})
	return true
}

// assign assigns the partition to a server, which begins a session at once. If the servers share
// the partition, an operator does it.
func (w *world) assign(a action) bool {
	s := w.servers[int(a.a)%len(w.servers)]
	if w.shared {
		w.prefer(s)
		return true
	}
	w.generation++
	s.generation = w.generation
	w.note("%c is assigned the partition, generation %d", int64(s.letter()), s.generation)
	s.open()
	return true
}
