package sim

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// Each fault in this file is a sequence of several faults that does much harm. By chance
// alone, it would happen only once in millions of schedules.

// strand leaves one storage with records that no other storage has. The server's other
// streams break, this storage syncs the next appends, and the server crashes. Then the
// storage is cut off. Most often, another server takes over without it and appends its
// own records.
func (w *world) strand(a action) bool {
	t := w.servers[int(a.a)%len(w.servers)].current
	if t == nil || !t.serving() {
		return false
	}
	only := t.links[int(a.b>>4)%len(w.storages)]
	if only == nil || !only.s.up {
		return false
	}
	for _, l := range t.links {
		if l != nil && l != only {
			l.queue = nil
			t.unlink(l.s)
		}
	}
	t.appendSome(1+int(a.b>>8)%6, a.a)
	for range only.queue {
		only.s.stream(only)
	}
	w.note("s%d is stranded, %c crashes", int64(only.s.index+1), int64(t.server.letter()))
	only.s.sync(1)
	if a.b&0x80 != 0 {
		only.s.backup = only.s.disk.clone() // the end of this log will most often be cut
	}
	t.ended = true
	w.push(&packet{kind: reopenTimer, server: t.server})
	for i := range w.cut {
		w.cut[i][only.s.index] = true
	}
	if a.b&3 != 0 {
		w.takeOver(w.servers[(t.server.index+int(a.b>>2)&1)%len(w.servers)], int(a.b>>11)%6)
	}
	return true
}

// appendSome lets a session append some records of its clients.
func (t *serverSession) appendSome(n int, b uint16) {
	if !t.serving() {
		return
	}
	for i := range n {
		if c := t.w.clients[i%len(t.w.clients)]; len(c.open) < attemptsMax && t.server.process.seq.Room() {
			try := c.begin(b + uint16(i))
			t.server.process.attempt(try, try.sending(), txn.None)
			try.later()
			t.flush()
			t.sendDirect()
		}
	}
}

// takeOver lets a server open a session with the storages that it can reach, and append
// some records. All messages arrive in order, and all disks sync at once.
func (w *world) takeOver(s *server, n int) {
	s.seize()
	s.open()
	t := s.current
	for range 12 * len(w.storages) {
		if t.ended || len(w.flight) == 0 || t.serving() {
			break
		}
		w.deliver(w.take(0))
		for _, s := range w.storages {
			if s.up {
				s.sync(1)
			}
		}
	}
	if t.serving() {
		t.appendSome(n, uint16(n))
	}
}

// serving picks a server with an open session, and a storage that takes its appends. Both
// are nil if the session is not open. The storage is nil if it does not take appends.
func (w *world) serving(a action) (*serverSession, *link) {
	t := w.servers[int(a.a)%len(w.servers)].current
	if t == nil || !t.serving() {
		return nil, nil
	}
	return t, t.links[int(a.b>>4)%len(w.storages)]
}

// restoreMember restores an older state of a member's disk while its answers are under way.
// The answers, and an old Install, arrive after the member takes part again (rule 3).
func (w *world) restoreMember(a action) bool {
	t, l := w.serving(a)
	if l == nil || !l.s.up || l.s.backup == nil || w.needed(l.s) {
		return false
	}
	t.appendSome(1+int(a.b)%3, a.b)
	for range l.queue {
		l.s.stream(l)
	}
	l.s.sync(1)
	held := w.hold(func(p *packet) bool { return p.kind == appended && p.link == l })
	if !l.s.restore() {
		return false
	}
	for _, end := range []txn.ID{l.s.disk.state.Last, t.leader.High()} { // read before the server notices
		if end >= 0 && end <= t.leader.High() {
			t.read(max(0, end-3), end)
		}
	}
	l.breakOff()
	for range 40 {
		if t.ended || t.leader.Counts(l.s.name, l.s.disk.state.Self) || !w.deliverFirst(func(p *packet) bool { return p.t == t && p.kind != stream && p.kind != appended }) {
			break
		}
		l.s.sync(1)
		if old := t.installs[l.s.index]; old != nil && a.b&1 == 0 && l.s.mem.state.Promised == t.leader.Session() {
			again := *old
			l.s.request(&again)
			l.s.sync(1)
		}
	}
	for _, p := range held {
		w.deliver(p)
	}
	return true
}

// repeatTruncate delivers a Truncate again, most often just before an Install.
func (w *world) repeatTruncate(a action) bool {
	for i := range w.flight {
		p := w.flight[(i+int(a.a))%len(w.flight)]
		if p.kind == toStorage && p.s.up && p.t.truncates[p.s.index] != nil {
			again := *p.t.truncates[p.s.index]
			w.note("a truncation comes again")
			p.s.request(&again)
			return true
		}
	}
	t, l := w.serving(a)
	if l == nil || !l.s.up || t.truncates[l.s.index] == nil {
		return false
	}
	again := *t.truncates[l.s.index]
	w.note("a truncation comes again")
	l.s.request(&again)
	return true
}

// takeOverUnnoticed lets another server take over while the old one does not notice. The old
// server still reaches one storage of its session, and another one that was wiped, or whose
// disk was set back to the old session. It must not take these two for a majority.
func (w *world) takeOverUnnoticed(a action) bool {
	t, l := w.serving(a)
	if l == nil || len(w.servers) == 1 || !l.s.up {
		return false
	}
	lost := w.storages[int(a.b>>8)%len(w.storages)]
	if a.a&0x100 != 0 {
		lost.backup = lost.disk.clone()
	}
	next := w.servers[(t.server.index+1)%len(w.servers)]
	next.generation = max(next.generation, t.server.generation)
	w.cut[next.index][l.s.index] = true
	for i := range w.storages {
		w.cut[t.server.index][i] = i != l.s.index
	}
	w.cut[t.server.index][storagesMax] = true
	w.takeOver(next, 2)
	for range 40 {
		if !w.deliverFirst(func(p *packet) bool { return p.t == next.current }) {
			break
		}
		for _, s := range w.storages {
			s.sync(1)
		}
	}
	gone := lost.wipe
	if a.a&0x100 != 0 {
		gone = lost.restore
	}
	if lost == l.s || !gone() || t.ended {
		return true
	}
	w.cut[t.server.index][lost.index] = false
	t.replicaFailed(lost, errNoAnswer)
	t.step(session.Retry{Storage: lost.name})
	ours := func(p *packet) bool { return p.t == t && p.kind != lostTimer && p.kind != retryTimer }
	for range 40 {
		if t.ended || t.links[lost.index] != nil || !w.deliverFirst(ours) {
			break
		}
		lost.sync(1)
	}
	t.server.confirm()
	for w.deliverFirst(func(p *packet) bool { return p.t == t && (p.kind == confirmSent || p.kind == confirmed) }) {
		continue
	}
	return true
}

// hold removes some packets from the network and returns them.
func (w *world) hold(which func(*packet) bool) []*packet {
	var held []*packet
	for i := 0; i < len(w.flight); {
		if which(w.flight[i]) {
			held = append(held, w.take(i))
			continue
		}
		i++
	}
	return held
}

// deliverFirst delivers the oldest packet that fulfils a condition. It returns false if
// there is none.
func (w *world) deliverFirst(which func(*packet) bool) bool {
	for i, p := range w.flight {
		if which(p) {
			w.deliver(w.take(i))
			return true
		}
	}
	return false
}
