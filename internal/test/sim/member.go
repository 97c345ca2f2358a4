package sim

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// cluster is what the metadata has about the servers, if they share the partition by an
// assignment.
type cluster struct {
	entries    uint8 // a bit for each server whose entry is there
	leaving    uint8 // a bit for each server whose entry says that it is being stopped
	assignment metadata.Assignment
	version    int
	silent     uint8 // a bit for each server that does not answer the others
	changes    Owners
}

// Owners counts what happened to the assignment, in the schedules that have one.
type Owners struct {
	Assigned   uint64 // changes of the assignment
	Rivals     uint64 // changes that were refused, since another controller was faster
	Orphaned   uint64 // changes by controllers that had died in the meantime
	HandedOver uint64 // sessions that ended since the next owner asked for the partition
	Taken      uint64 // partitions that were taken since the last owner did not answer
	Forgotten  uint64 // entries that vanished while their servers lived
}

func (o *Owners) add(n Owners) {
	o.Assigned += n.Assigned
	o.Rivals += n.Rivals
	o.Orphaned += n.Orphaned
	o.HandedOver += n.HandedOver
	o.Taken += n.Taken
	o.Forgotten += n.Forgotten
}

// member is a server's part in the assignment, as server/member.go plays it.
type member struct {
	down   bool
	life   int  // number of its processes so far
	looks  bool // a lookTimer runs
	stops  bool // it is being stopped, and dies when it has handed over the partition
	owns   bool
	asking *notice // the hand-over that it waits for
	given  int     // how often it has handed over the partition
}

// notice is a message between a server and the metadata, or between two servers.
type notice struct {
	from, to   *server // to is nil for the metadata
	life       int     // of the sender; a message to a later process is lost
	entries    uint8
	leaving    uint8
	assignment metadata.Assignment
	version    int
	generation int64
	given      int // the sender's, when it began to look
}

var memberNames = [serversMax]metadata.Server{{Name: "A", Address: "A:1"}, {Name: "B", Address: "B:1"}, {Name: "C", Address: "C:1"}}

func (s *server) self() metadata.Server { return memberNames[s.index] }

// at returns the server at an address.
func (w *world) at(address string) *server { return w.servers[address[0]-'A'] }

// watch lets all servers hear that the metadata has changed.
func (w *world) watch() {
	for _, s := range w.servers {
		if !s.looks {
			s.looks = true
			w.push(&packet{kind: lookTimer, server: s})
		}
	}
}

// look reads the metadata. The server's entry is written at the same time.
func (s *server) look() {
	s.looks = false
	if !s.down {
		s.w.push(&packet{kind: lookAsked, server: s, notice: &notice{from: s, life: s.life, given: s.given}})
	}
}

// lookAsked announces a server, and returns what it wants to know.
func (w *world) lookAsked(n *notice) {
	bit, leaving := uint8(1)<<n.from.index, w.leaving
	if n.from.stops {
		leaving |= bit
	} else {
		leaving &^= bit
	}
	if w.entries&bit == 0 || w.leaving != leaving {
		w.entries, w.leaving = w.entries|bit, leaving
		w.note("%c is announced, leaving are %b", int64(n.from.letter()), int64(leaving))
		w.watch()
	}
	n.leaving = w.leaving
	n.entries, n.assignment, n.version = w.entries, w.assignment, w.cluster.version
	w.push(&packet{kind: lookAnswered, server: n.from, notice: n})
}

// looked does what the metadata says. The controller changes the assignment first.
func (s *server) looked(n *notice) {
	w := s.w
	var entries []metadata.Server
	for i := range w.servers {
		if n.entries>>i&1 == 1 {
			entry := memberNames[i]
			entry.Leaving = n.leaving>>i&1 == 1
			entries = append(entries, entry)
		}
	}
	living := assign.Living(s.self(), entries, n.assignment,
		func(address string) bool { return w.at(address).down && w.silent>>w.at(address).index&1 == 0 },
		func(address string) ([]txn.Partition, bool) { return w.at(address).answers() })
	if assign.Controls(s.self(), living) {
		if next, changed := assign.Next(n.assignment, 1, living); changed {
			n.assignment = next
			w.push(&packet{kind: assignSent, server: s, notice: n})
			return
		}
	}
	if n.given != s.given {
		s.look() // what it has read is out of date
		return
	}
	s.apply(n.assignment, living)
	takes := func(o assign.Server) bool { return o.Name != s.self().Name && !o.Leaving && !o.Away }
	if s.stops && (!s.owns || !slices.ContainsFunc(living, takes)) {
		s.die()
	}
}

// stop stops a server as an operator does: the others get the partition first.
func (s *server) stop() bool {
	if s.down || s.stops {
		return false
	}
	s.w.note("%c is being stopped", int64(s.letter()))
	s.stops = true
	s.look()
	return true
}

// answers returns what a server has open, if it answers another one.
func (s *server) answers() (open []txn.Partition, ok bool) {
	if t := s.current; t != nil && !t.ended && t.isOpen {
		open = []txn.Partition{0}
	}
	return open, !s.down && s.w.silent>>s.index&1 == 0
}

// assigned changes the assignment by compare-and-set. The server may have died since.
func (w *world) assigned(n *notice) {
	if n.version != w.cluster.version {
		w.changes.Rivals++
	} else {
		w.changes.Assigned++
		if n.from.life != n.life {
			w.changes.Orphaned++
		}
		w.checkAssignment(w.assignment, n.assignment)
		w.assignment = n.assignment
		w.cluster.version++
		o := w.assignment.Partitions[0]
		w.note("%c assigns the partition, generation %d", int64(n.from.letter()), o.Generation)
		w.remark(func() string { return fmt.Sprintf("   to %s, from %q", o.Server, o.From) })
	}
	w.watch()
}

// checkAssignment checks that generations never go back, and that each owner has its own.
func (w *world) checkAssignment(now, next metadata.Assignment) {
	if len(now.Partitions) == 0 {
		return
	}
	is, was := next.Partitions[0], now.Partitions[0]
	demand(is.Generation > was.Generation || is.Generation == was.Generation && is.Server == was.Server,
		"P7", "generation %d of %s follows generation %d of %s", is.Generation, is.Server, was.Generation, was.Server)
}

// apply owns the partition, if the assignment says so. Otherwise it releases the partition if
// it can't be served here any more.
func (s *server) apply(a metadata.Assignment, living []assign.Server) {
	owns, from := assign.Duty(s.self(), 0, a, living)
	closed := s.current == nil || s.current.ended || !s.current.isOpen
	switch {
	case !owns && s.owns && closed:
		s.release()
	case !owns:
	case s.owns:
		s.generation = a.Partitions[0].Generation
		if closed && s.asking == nil && (s.current == nil || s.current.ended) {
			s.open()
		}
	default:
		s.owns, s.generation = true, a.Partitions[0].Generation
		if from == "" {
			s.open()
			return
		}
		s.asking = &notice{from: s, to: s.w.at(from), life: s.life, generation: s.generation}
		s.w.push(&packet{kind: handOverSent, server: s.asking.to, notice: s.asking})
	}
}

// handOver gives up the partition, unless the server has got it by a later assignment.
func (s *server) handOver(n *notice) {
	if s.owns && s.generation < n.generation {
		s.given++
		s.w.changes.HandedOver++
		s.w.note("%c hands over to %c", int64(s.letter()), int64(n.from.letter()))
		s.release()
	}
	s.w.push(&packet{kind: handedOver, server: n.from, notice: n})
}

// handedOver begins a session, after the last owner has answered or did not do so in time.
func (s *server) handedOver(n *notice) {
	if s.asking == n {
		s.asking = nil
		s.open()
	}
}

func (s *server) release() {
	s.owns, s.asking, s.process = false, nil, newSequencing(s.w)
	if s.current != nil {
		s.current.ended = true
	}
}

// noticed handles the messages of members.
func (w *world) noticed(p *packet) {
	n := p.notice
	switch s := p.server; {
	case p.kind == assignSent:
		w.assigned(n)
	case p.kind == lookAsked:
		w.lookAsked(n)
	case s.down || n.from == s && n.life != s.life:
	case p.kind == lookAnswered:
		s.looked(n)
	case p.kind == handOverSent:
		s.handOver(n)
	case p.kind == handedOver:
		s.handedOver(n)
	}
}

// noticeLost lets the sender notice that there is no answer.
func (w *world) noticeLost(p *packet) {
	s := p.notice.from
	switch {
	case s.down || s.life != p.notice.life:
	case p.kind == handOverSent || p.kind == handedOver:
		w.changes.Taken++
		w.push(&packet{kind: askedTimer, server: s, notice: p.notice})
	case !w.repaired:
		w.push(&packet{kind: expireTimer, server: s})
	}
}

// expireEntry lets a server's entry vanish, if it can't reach the metadata.
func (w *world) expireEntry(s *server) {
	if s.down || w.cut[s.index][storagesMax] {
		w.forget(1 << s.index)
	}
}

// forget lets the entries of some servers vanish.
func (w *world) forget(servers uint8) {
	if w.entries&servers != 0 {
		w.entries &^= servers
		w.note("the entries of servers vanish, %b are left", int64(w.entries))
		w.watch()
	}
}

// die ends a server's process. Another one starts later.
func (s *server) die() bool {
	if s.down {
		return false
	}
	s.w.note("%c crashes", int64(s.letter()))
	s.release()
	s.down, s.stops, s.generation = true, false, 0
	s.life++
	s.w.push(&packet{kind: expireTimer, server: s})
	s.w.push(&packet{kind: startTimer, server: s})
	s.w.watch() // the connections to it are broken
	return true
}

func (s *server) start() {
	if s.down {
		s.w.note("%c starts again", int64(s.letter()))
		s.down = false
	}
	s.stops = false
	s.look()
}

// prefer lets an operator move the partition to a server.
func (w *world) prefer(s *server) {
	if len(w.assignment.Partitions) == 0 {
		return
	}
	o := w.assignment.Partitions[0]
	o.Prefer = s.self().Name
	w.assignment.Partitions = []metadata.Owner{o}
	w.cluster.version++
	w.note("the operator wants %c as the owner", int64(s.letter()))
	w.watch()
}

// seize makes a server the owner at once. The old one does not hear of it.
func (s *server) seize() {
	w := s.w
	if !w.shared {
		return
	}
	if s.down {
		s.start()
	}
	next, changed := assign.Next(w.assignment, 1, []assign.Server{{Server: s.self()}})
	if changed {
		w.checkAssignment(w.assignment, next)
		w.assignment = next
		w.cluster.version++
	}
	s.owns, s.asking, s.generation = true, nil, next.Partitions[0].Generation
	w.note("%c gets the partition, generation %d", int64(s.letter()), s.generation)
}

// vanish lets entries vanish while their servers live. Perhaps these don't answer the others
// for a while. If the controller is changing the assignment, it dies.
func (w *world) vanish(a action) bool {
	if i := slices.IndexFunc(w.flight, func(p *packet) bool { return p.kind == assignSent }); i >= 0 && a.b&2 == 0 {
		return w.flight[i].server.die()
	}
	w.silent = uint8(a.a>>8) & uint8(a.b>>8)
	some := uint8(a.a) & (1<<len(w.servers) - 1)
	if a.b&1 == 0 {
		some = 1<<len(w.servers) - 1 // the metadata was away for long
	}
	w.changes.Forgotten += uint64(bits.OnesCount8(some & w.entries))
	w.forget(some)
	return true
}

// reclaims reports whether a server tries again after its session has ended with err.
func (s *server) reclaims(err error) bool {
	return session.ClaimAnew(err) || s.w.shared && s.owns && errors.Is(err, session.ErrFenced)
}

// share lets the servers find out who owns the partition. Everything works, except that one
// server may be cut off from the metadata. Then the others must serve the partition.
func (w *world) share(hermit *server) {
	w.silent = 0
	if hermit != nil {
		w.note("%c stays cut off from the metadata", int64(hermit.letter()))
		w.cut[hermit.index][storagesMax] = true
		w.forget(1 << hermit.index)
	}
	for range 4 {
		w.touch() // a server that was fenced hears of it
		for _, s := range w.servers {
			s.start()
			if s.asking != nil {
				s.handedOver(s.asking) // it has waited long enough
			}
		}
		w.run(func() bool { return false })
	}
}

// served returns the server that serves the partition. There must be only one, and the
// assignment must name it.
func (w *world) served() *server {
	var serving []*server
	for _, s := range w.servers {
		if s.current != nil && s.current.serving() {
			serving = append(serving, s)
		}
	}
	demand(len(serving) == 1, "P7", "%d servers serve the partition in a healthy cluster", len(serving))
	s, o := serving[0], w.assignment.Partitions[0]
	demand(o.Server == s.self().Name && o.Generation == s.generation && w.register.m.Generation <= o.Generation,
		"P7", "%c serves the partition in generation %d: it was assigned to %s in generation %d, and M has %d", s.letter(), s.generation, o.Server, o.Generation, w.register.m.Generation)
	demand(!slices.ContainsFunc(w.servers, func(o *server) bool { return o != s && o.owns && !w.cut[o.index][storagesMax] }), "P7", "another server than %c thinks that it owns the partition", s.letter())
	return s
}
