package sim

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// heal repairs everything, leaves one server, and checks that the partition works (P5). A
// session must open within a limited number of messages, every append must be answered,
// and every replica and subscriber must have the whole log. If too many disks were lost
// for that, no session may open.
func (w *world) heal() {
	w.note("everything is mended")
	w.repaired, w.slow = true, 0
	clear(w.cut[:])
	for _, s := range w.storages {
		s.room = hasRoom
		s.sync(1)
	}
	w.finishRivals()
	if w.disaster {
		return
	}
	if w.twins {
		w.tellApart()
	}
	last := w.owner()
	if w.old {
		w.oneMetadata()
	}
	m := w.register.m
	if w.forced && len(m.Members) > 0 && w.survivors(nil) < len(m.Members)/2+1 && w.forceRecover(action{a: 5, b: 1}) {
		m = w.register.m
	}
	if w.recovered > 0 {
		w.setTarget(w.drawTarget(w.target>>2, w.target)) // some of these storages may have been given up before
	}
	able := len(m.Members) == 0 || w.survivors(nil) >= len(m.Members)/2+1
	before := w.messages
	last = w.openAgain(last, able)
	t := last.current
	switch {
	case !able:
		w.closed = true
		demand(!t.isOpen || t.ended, "P1", "session %d opens, though most members have lost their log", t.leader.Session())
		return
	case !t.isOpen:
		demand(false, "P5", "no session opens in a healthy cluster")
	}
	bound := 60*len(w.storages) + 8*len(w.storages)*(len(w.written)+1)
	demand(w.messages-before <= bound, "P5", "%d messages until a session opened", w.messages-before)
	w.progress(t)
}

const attemptsToOpen = 3

// openAgain lets a session open, and returns its server. If the servers share the partition, they
// find out which one it is.
func (w *world) openAgain(last *server, able bool) *server {
	if w.shared {
		if hermit := w.servers[w.seed/2%uint64(len(w.servers))]; able && w.seed%2 == 0 {
			w.share(hermit)
			w.served()
			w.cut[hermit.index][storagesMax] = false
		}
		w.share(nil)
		if able {
			return w.served()
		}
		return w.at(w.assignment.Address(0))
	}
	for range attemptsToOpen {
		last.open()
		w.run(func() bool { return last.current.isOpen })
		if last.current.isOpen {
			break
		}
	}
	return last
}

// tellApart gives the last storage its own process, if its name led to that of another
// one.
func (w *world) tellApart() {
	s := w.storages[len(w.storages)-1]
	w.note("s%d is another storage from now on", int64(s.index+1))
	s.process = &process{bit: 1 << s.index, up: true}
	s.format()
}

// finishRivals delivers what is under way and ends all sessions. No server begins another
// one.
func (w *world) finishRivals() {
	for _, s := range w.servers {
		if s.current != nil && w.messages%2 == 0 {
			s.current.ended = true
		}
	}
	for n := len(w.flight); n > 0 && len(w.flight) > 0; n-- {
		if p := w.take(0); p.kind != reopenTimer {
			w.deliver(p)
		}
	}
	for _, s := range w.servers {
		if s.current != nil {
			s.current.ended = true
		}
	}
	for len(w.flight) > 0 {
		if p := w.take(0); p.isMessage() && p.try == nil && p.notice == nil {
			w.deliver(p)
		}
	}
	for _, s := range w.storages {
		s.sync(1)
	}
}

// owner returns the server that the partition is assigned to.
func (w *world) owner() *server {
	return slices.MaxFunc(w.servers, func(a, b *server) int { return int(a.generation - b.generation) })
}

// run delivers everything in order and syncs the disks at once. It stops when done
// returns true, when nothing is under way any more, or after runMax messages.
func (w *world) run(done func() bool) {
	for range runMax {
		if len(w.flight) == 0 || done() {
			return
		}
		w.deliver(w.take(0))
		for _, s := range w.storages {
			s.sync(1)
		}
	}
}

const runMax = 20000

// progress checks that a session serves all clients and replicas.
func (w *world) progress(t *serverSession) {
	demand(t.leader.Committed() >= w.committed(), "P1", "session %d has committed %d, %d was committed", t.leader.Session(), t.leader.Committed(), w.committed())
	never := func() bool { return false }
	for range 2 {
		for _, c := range w.clients {
			c.guess = t.server.index
			c.resendAll()
			c.subscribe(t.server.index)
			c.submit(uint16(w.number()))
		}
		w.run(never)
		t = t.server.current // there is a new one if newcomers have become members
		demand(t.isOpen && !t.ended, "P5", "session %d is not open in a healthy cluster", t.leader.Session())
	}
	end := t.leader.Committed()
	demand(end == w.committed() && end == t.last(), "P5", "%d of %d is committed", end, t.last())
	for _, c := range w.clients {
		demand(len(c.open) == 0, "P5", "client %d waits for %d answers", c.index+1, len(c.open))
		demand(c.hwm == end, "I6", "client %d was fed up to %d of %d", c.index+1, c.hwm, end)
	}
	for _, name := range w.register.m.Target {
		w.storage(name).converged(t.leader.Session(), end)
	}
}

func (c *client) resendAll() {
	for _, a := range slices.Clone(c.open) {
		a.unsure, a.waiting = true, false
		a.send()
	}
}

// converged checks that a replica has the same log as all others (I2).
func (s *storage) converged(id txn.SessionID, end txn.ID) {
	d := &s.disk
	demand(d.state.Installed == id && d.state.Last == end, "P5", "s%d has installed %d and ends at %d: want %d, %d", s.index+1, d.state.Installed, d.state.Last, id, end)
	demand(end < 0 || d.log[end] == s.w.truth[end], "I2", "s%d holds another record %d", s.index+1, end)
	demand(d.state.Start == s.w.register.m.Start, "P10", "s%d begins at %d, and M at %d", s.index+1, d.state.Start, s.w.register.m.Start)
	m, ok := s.w.register.m.Member(s.name)
	demand(ok && m == session.Member{Storage: s.name, Incarnation: d.state.Self.Incarnation, Installed: id}, "P5", "M remembers s%d as %v", s.index+1, m)
}
