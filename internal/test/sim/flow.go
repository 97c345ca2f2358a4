package sim

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
)

// link is the stream of appends from a session to a storage. They arrive in order until
// the stream breaks. The real [flow.Flow] decides what is sent.
type link struct {
	t        *serverSession
	s        *storage
	self     session.Identity
	progress *flow.Progress
	queue    []*appendMessage // what is under way
	feeding  bool             // the replica is behind, and a step for it is under way
	awaits   bool             // that step waits for an answer
	direct   *appendMessage   // a new group that is about to be sent
	gone     bool             // broken, or replaced by another
}

// appendMessage is an Append with its records.
type appendMessage struct {
	m     session.Append
	recs  []*rec
	epoch int // see flow.Flow.Refused
}

// room says whether a storage has room for appends.
type room uint8

const (
	hasRoom  room = iota
	busy          // its client has too much to send
	busyLate      // its answer says that it has too much to do
	full          // its disk is full, and it refuses at once
	fullLate      // the same, by its answer
	fullWait      // its disk is full, and what it has taken waits
	rooms
)

// refusal returns the error of a storage that has no room, or nil.
func (r room) refusal() error {
	switch r {
	case busy, busyLate:
		return session.ErrBusy
	case full, fullLate:
		return session.ErrFull
	}
	return nil
}

const (
	tickEvery = 32 // messages
	silentMax = 4  // for how many ticks a replica may leave everything unanswered
)

// Flows counts what happened to replicas that take appends.
type Flows struct {
	Behind  uint64 // replicas that fell behind or were behind from the beginning
	Read    uint64 // messages that were read from other replicas for them
	Refused uint64 // messages for which a storage had no room
	Stalled uint64 // sessions that full disks kept from committing
	Silent  uint64 // replicas that failed because they did not answer
}

func (f *Flows) add(o Flows) {
	f.Behind += o.Behind
	f.Read += o.Read
	f.Refused += o.Refused
	f.Stalled += o.Stalled
	f.Silent += o.Silent
}

// ready opens a link to a replica.
func (t *serverSession) ready(o session.Ready) {
	s := t.w.storage(o.Storage)
	t.unlink(s)
	if o.Last < t.leader.High() {
		panic(violation{"P1", fmt.Sprintf("s%d takes appends of session %d behind %d, which began at %d", s.index+1, t.leader.Session(), o.Last, t.leader.High())})
	}
	t.w.note("%c: s%d takes appends behind %d", int64(t.server.letter()), int64(s.index+1), int64(o.Last))
	t.links[s.index] = &link{t: t, s: s, self: o.Replica, progress: t.flow.Add(s.name, o.Last)}
}

func (t *serverSession) unlink(s *storage) {
	if l := t.links[s.index]; l != nil {
		l.gone = true
		t.links[s.index] = nil
		t.flow.Remove(l.progress)
	}
}

// enqueue gives new records to the flow, and finds out which replicas get them directly.
func (t *serverSession) enqueue() {
	first, last := t.flow.Last()+1, t.last()
	if first > last {
		return
	}
	t.sendDirect()
	high := t.leader.High()
	g := t.flow.Append(frameOf(t.own[first-high-1:last-high]), last)
	for _, l := range t.links {
		if l != nil && l.progress.Current() {
			l.direct = l.message(g)
		}
	}
	t.followFlow()
}

// sendTo sends new records to a replica, if it is current. In the server, this happens
// without the session's lock. So now and then something else happens before.
func (t *serverSession) sendTo(l *link, _, _ txn.ID) {
	t.enqueue()
	if t.w.messages%8 == 0 && !t.w.repaired {
		t.w.push(&packet{kind: directTimer, t: t})
		return
	}
	l.sendDirect()
}

func (t *serverSession) sendDirect() {
	for _, l := range t.links {
		if l != nil {
			l.sendDirect()
		}
	}
}

func (l *link) sendDirect() {
	if m := l.direct; m != nil {
		l.direct = nil
		l.send(m)
		l.t.followFlow()
	}
}

// message returns an Append of a group, for the next epoch.
func (l *link) message(g flow.Group) *appendMessage {
	m := &appendMessage{epoch: l.progress.Epoch(), m: session.Append{
		Session: l.t.leader.Session(), Replica: l.self, PrevID: g.Prev, PrevStamp: g.PrevStamp,
		Committed: l.t.leader.Committed(), Records: g.Frame,
	}}
	for r := range g.Frame.Trusted() {
		m.recs = append(m.recs, l.t.w.written[place{r.ID, r.Stamp}])
	}
	return m
}

// send sends a message, unless the storage's client refuses it at once.
func (l *link) send(m *appendMessage) {
	if r := l.s.room; r == busy || r == full {
		l.t.w.flows.Refused++
		if !l.t.flow.NotTaken(l.progress, m.epoch, r.refusal()) {
			panic("a replica without room has failed")
		}
		return
	}
	l.queue = append(l.queue, m)
	l.t.w.push(&packet{kind: stream, t: l.t, s: l.s, link: l})
}

// followFlow feeds the replicas that are behind, like the server.
func (t *serverSession) followFlow() {
	for !t.ended && t.flow.Changed() {
		for _, l := range t.links {
			if l != nil && !l.feeding && !l.progress.Current() {
				l.feeding = true
				t.w.flows.Behind++
				l.feed()
			}
		}
		if full := t.flow.Stalled(t.leader.Majority); full != nil && !t.stalled {
			t.w.flows.Stalled++
			t.w.remark(func() string { return "   stalled: " + full.Error() })
		}
		t.stalled = t.flow.Stalled(t.leader.Majority) != nil
	}
}

// feed takes steps for a replica that is behind, until one of them must wait.
func (l *link) feed() {
	w := l.t.w
	for l.feeding && !l.t.ended {
		switch step := l.t.flow.Next(l.progress); step.Do {
		case flow.Nothing:
			l.feeding = false
		case flow.Send:
			l.send(l.message(step.Group))
		case flow.Await:
			l.awaits = true
			return
		case flow.Read:
			l.readFromAnother(step.Group)
			return
		default:
			w.push(&packet{kind: feedTimer, t: l.t, link: l})
			return
		}
	}
}

// readFromAnother asks another replica for records.
func (l *link) readFromAnother(g flow.Group) {
	w := l.t.w
	var from []*storage
	for _, other := range l.t.links {
		if other != nil && other != l && other.progress.Took() > g.Prev {
			from = append(from, other.s)
		}
	}
	if len(from) == 0 {
		w.push(&packet{kind: feedTimer, t: l.t, link: l})
		return
	}
	w.push(&packet{kind: rangeAsked, t: l.t, s: from[w.messages%len(from)], link: l, group: g})
}

// readRange reads records for a replica that is behind.
func (s *storage) readRange(p *packet) {
	last := min(p.group.Last, p.group.Prev+1+txn.ID(s.w.messages%4), txn.ID(len(s.mem.log))-1)
	a := &packet{kind: rangeSent, t: p.t, s: s, link: p.link, group: p.group}
	if p.group.Prev+1 < s.mem.state.Start {
		a.why = session.ErrTrimmed
	} else if last > p.group.Prev {
		a.group.Last, a.group.Frame = last, frameOf(slices.Clone(s.mem.log[p.group.Prev+1:last+1]))
	}
	s.w.push(a)
}

// rangeArrived continues with the records that another replica has returned. They must be
// from the session's log.
func (t *serverSession) rangeArrived(p *packet) {
	if p.why != nil {
		t.linkFailed(p.link, p.why)
		return
	}
	if end, ok := p.group.Frame.End(); ok && t.leader.Agrees(end.ID, end.Stamp) {
		t.w.flows.Read++
		t.w.note("%c reads %d to %d for s%d", int64(t.server.letter()), int64(p.group.Prev+1), int64(p.group.Last), int64(p.link.s.index+1))
		t.flow.Found(p.link.progress, p.group)
		p.link.feed()
		t.followFlow()
		return
	}
	t.w.push(&packet{kind: feedTimer, t: t, link: p.link})
}

// appendAnswered handles the answer to an append, or its refusal.
func (t *serverSession) appendAnswered(p *packet) {
	l := p.link
	if p.kind == appended {
		if !l.gone && p.last.Replica == l.self {
			t.flow.Answered(l.progress, p.last.Last)
		}
		t.perform(t.leader.Appended(p.s.name, p.last))
	} else if !t.flow.Refused(l.progress, p.epoch, p.why) {
		t.linkFailed(l, p.why)
	}
	if l.awaits {
		l.awaits = false
		l.feed()
	}
	t.settle()
}

// tick looks for replicas that are silent, like the server.
func (t *serverSession) tick() {
	if t.ended || !t.flow.Tick() {
		return
	}
	for _, l := range t.links {
		switch {
		case l == nil || l.progress.Silent() == 0:
		case l.s.room == fullWait:
			t.flow.Full(l.progress, session.ErrFull)
		case l.progress.Silent() > silentMax:
			t.w.flows.Silent++
			t.linkFailed(l, errNoAnswer)
		}
	}
	t.settle()
}

// noRoom lets a storage have no room for appends, or have room again.
func (w *world) noRoom(a action) bool {
	s := w.storages[int(a.a)%len(w.storages)]
	if s.room != hasRoom {
		s.room = hasRoom
		w.note("s%d has room again", int64(s.index+1))
		return false
	}
	s.room = 1 + room(a.b)%(rooms-1)
	w.note("s%d has no room for appends, in the way %d", int64(s.index+1), int64(s.room))
	return true
}

// breakOff breaks a link. The appends that are under way are lost, and the server notices
// it later.
func (l *link) breakOff() {
	l.queue = nil
	if !l.gone {
		l.t.w.push(&packet{kind: linkTimer, t: l.t, s: l.s, link: l})
	}
}
