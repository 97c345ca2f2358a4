package sim

import (
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
)

// server is a server process that wants the partition.
type server struct {
	member
	w          *world
	index      int
	generation int64
	current    *serverSession
	process    *sequencing // what the process keeps from one session to the next
	copy       *register   // the copy of the metadata that it uses by mistake, or nil
	prepared   []string    // the last target for which the leader emitted Switchable
}

// serverSession is one attempt of a server to open a session, and then the session. It
// carries out the leader's outputs, like server/internal/replication.
type serverSession struct {
	w       *world
	server  *server
	leader  *session.Leader
	version int
	base    txn.SessionID // M.session when it was read
	m       session.PartitionState
	next    session.PartitionState // M after the change that is under way
	links   [storagesMax]*link
	flow    *flow.Flow
	stalled bool
	own     []*rec // records that this session has appended
	chosen  bool
	isOpen  bool
	ended   bool
	lost    bool // a lostTimer runs
	learned txn.ID
	subs    [clientsMax]subscription

	installs, truncates [storagesMax]*packet // the last ones, so that they can be repeated
}

func (s *server) letter() rune { return rune('A' + s.index) }

func join(names []string) string { return strings.Join(names, " ") }

// open ends the server's last session and begins a new one.
func (s *server) open() {
	if s.current != nil {
		s.current.ended = true
	}
	t := &serverSession{w: s.w, server: s, learned: txn.None, flow: flow.New(s.w.unanswered)}
	s.current = t
	s.w.sessions = append(s.w.sessions, t)
	leader, out := session.NewLeader(0, s.generation, s.w.names())
	t.leader = leader
	if s.w.keep {
		leader.Keep(s.prepared)
	}
	s.w.note("%c begins a session", int64(s.letter()))
	t.perform(out)
	s.w.push(&packet{kind: waitedTimer, t: t})
}

// reopen begins a new session if the last one has ended, or if always is set.
func (s *server) reopen(always bool) {
	if s.w.shared && !s.owns {
		s.look()
		return
	}
	if s.current == nil || s.current.ended || always {
		s.open()
	}
}

// step passes an event to the leader and carries out its outputs.
func (t *serverSession) step(e session.Event) {
	if t.ended {
		return
	}
	t.perform(t.leader.Step(e))
	t.settle()
}

// settle handles new commits, and starts a timer if no majority answers any more.
func (t *serverSession) settle() {
	if t.ended {
		return
	}
	if t.isOpen {
		t.enqueue()
		t.flow.Committed(t.leader.Committed())
		t.followFlow()
		t.learn()
	}
	if alive := t.leader.Alive(); alive {
		t.lost = false
	} else if !t.lost {
		t.lost = true
		t.w.push(&packet{kind: lostTimer, t: t})
	}
}

func (t *serverSession) lostMajority() {
	switch {
	case t.ended || !t.lost:
		return
	case t.w.messages%8 != 0 && !t.w.repaired:
		t.w.push(&packet{kind: lostTimer, t: t}) // it waits longer
		return
	}
	t.w.note("%c gives up session %d: no majority answers", int64(t.server.letter()), int64(t.leader.Session()))
	t.ended = true
	t.w.push(&packet{kind: reopenTimer, server: t.server})
}

func (t *serverSession) perform(out []session.Output) {
	for _, o := range out {
		switch o := o.(type) {
		case session.LoadM:
			t.w.push(&packet{kind: toRegister, t: t, out: o, call: &call{}})
		case session.ChangeM:
			t.next = o.M
			t.w.push(&packet{kind: toRegister, t: t, out: o, call: &call{}, m: o.M, version: t.version})
		case session.SendAsk:
			t.request(o.Storage, o)
		case session.SendOpen:
			t.w.learners.begin(t, o.Storage)
			t.request(o.Storage, o)
		case session.SendTruncate:
			t.choice()
			t.request(o.Storage, o)
		case session.SendCopy:
			t.choice()
			sources := t.leader.Sources(o)
			from := t.w.storage(sources[t.w.messages%7%len(sources)])
			t.w.push(&packet{kind: toSource, t: t, s: from, out: o, call: &call{source: from}})
		case session.SendInstall:
			t.choice()
			t.request(o.Storage, o)
		case session.SendTrim:
			t.choice()
			t.request(o.Storage, o)
		case session.Opened:
			t.opened(o)
		case session.Ready:
			t.ready(o)
		case session.Unfit:
			t.unfit(o)
			t.w.push(&packet{kind: retryTimer, t: t, s: t.w.storage(o.Storage)})
		case session.Switchable:
			t.switchable(o.Target)
		case session.Ended:
			t.endedBy(o.Err)
		}
	}
}

// unfit handles a replica that can't take part. If that needs an operator, the replica is
// reset at the end of the schedule, when everything is repaired.
func (t *serverSession) unfit(o session.Unfit) {
	w, s := t.w, t.w.storage(o.Storage)
	w.remark(func() string { return fmt.Sprintf("%c: %s cannot take part: %v", t.server.letter(), o.Storage, o.Err) })
	if !session.NeedsOperator(o.Err) || errors.Is(o.Err, session.ErrOneReplica) && w.twins {
		return
	}
	demand(w.recovered > 0 || w.disaster, "P1", "s%d cannot take part, though nothing was given up: %v", s.index+1, o.Err)
	if w.repaired {
		w.note("s%d is reset", int64(s.index+1))
		s.format()
	}
}

// switchable lets the server open a session on the target soon.
func (t *serverSession) switchable(target []string) {
	t.w.learners.Offered++
	t.w.remark(func() string { return fmt.Sprintf("%c can switch to %v", t.server.letter(), target) })
	t.server.prepared = target
	t.w.push(&packet{kind: switchTimer, t: t})
}

func (t *serverSession) request(storage string, o session.Output) {
	p := &packet{kind: toStorage, t: t, s: t.w.storage(storage), out: o, call: &call{}}
	switch o.(type) {
	case session.SendTruncate:
		t.truncates[p.s.index] = p
	case session.SendInstall:
		t.installs[p.s.index] = p
	}
	t.w.push(p)
}

func (t *serverSession) endedBy(err error) {
	t.w.note("%c: session %d has ended", int64(t.server.letter()), int64(t.leader.Session()))
	t.w.remark(func() string { return "   " + err.Error() })
	t.ended = true
	if t.server.reclaims(err) {
		t.w.push(&packet{kind: reopenTimer, server: t.server})
	}
}

func (t *serverSession) opened(o session.Opened) {
	t.isOpen = true
	t.flow.Begin(t.leader.Session(), o.High, o.HighStamp)
	t.w.note("%c: session %d is open, everything up to %d is committed", int64(t.server.letter()), int64(t.leader.Session()), int64(o.High))
	t.w.push(&packet{kind: rebuildTimer, t: t})
}

// last returns the last ID of the session's log.
func (t *serverSession) last() txn.ID { return t.leader.High() + txn.ID(len(t.own)) }

func (t *serverSession) linkFailed(l *link, err error) {
	if !l.gone {
		t.replicaFailed(l.s, err)
	}
}

// replicaFailed tells the leader that a replica has failed, and tries it again later.
func (t *serverSession) replicaFailed(s *storage, err error) {
	if t.ended {
		return
	}
	t.unlink(s)
	t.w.note("%c: s%d failed", int64(t.server.letter()), int64(s.index+1))
	t.step(session.Failed{Storage: s.name, Err: err})
	if !t.ended {
		t.w.push(&packet{kind: retryTimer, t: t, s: s})
	}
}

// receive handles an answer. It also passes repeated and late answers of storages to the
// leader, which must ignore them.
func (t *serverSession) receive(p *packet) {
	if t.ended {
		return
	}
	switch p.kind {
	case fromStorage:
		if p.why != nil {
			t.callFailed(p, p.why)
			return
		}
		p.call.done = true
		t.step(p.event)
	case appended, refused:
		t.appendAnswered(p)
	case rangeSent:
		t.rangeArrived(p)
	case fromRegister:
		t.registerAnswered(p)
	case confirmed:
		p.round.confirmed(p)
	}
}

func (t *serverSession) callFailed(p *packet, err error) {
	if p.call.done || t.ended {
		return
	}
	p.call.done = true
	if p.call.source != nil && p.s != p.call.source {
		t.replicaFailed(p.call.source, err)
	}
	t.replicaFailed(p.s, err)
}

// gaveUp ends a call whose answer does not come. If the call was a load of M, an open
// session makes it again, and an attempt to open one ends. A change of M may have taken
// effect.
func (t *serverSession) gaveUp(p *packet) {
	if p.call.done || t.ended {
		return
	}
	switch p.out.(type) {
	case session.LoadM:
		p.call.done = true
		if t.isOpen {
			t.perform([]session.Output{session.LoadM{}})
			return
		}
		t.ended = true
		t.w.push(&packet{kind: reopenTimer, server: t.server})
	case session.ChangeM:
		p.call.done = true
		t.w.note("%c does not hear whether M was changed", int64(t.server.letter()))
		t.notChanged()
	case session.SendTrim:
		if m := p.out.(session.SendTrim).Message; len(m.Map) == 0 {
			p.call.done = true
			t.step(session.NotTrimmed{Storage: p.s.name, Replica: m.Replica})
			return
		}
		t.callFailed(p, errNoAnswer)
	default:
		t.callFailed(p, errNoAnswer)
	}
}

// registerCalled reads or changes M.
func (w *world) registerCalled(p *packet) {
	a := &packet{kind: fromRegister, t: p.t, call: p.call, out: p.out}
	if _, load := p.out.(session.LoadM); load {
		r := p.t.server.metadata()
		a.m, a.version = r.m.Clone(), r.version
	} else if w.compareAndSet(p.t, p.m, p.version) {
		a.m, a.version = p.m, p.t.server.metadata().version
	}
	w.push(a)
}

func (t *serverSession) registerAnswered(p *packet) {
	if p.call.done {
		return
	}
	p.call.done = true
	if _, load := p.out.(session.LoadM); load {
		t.loaded(p.m, p.version)
		return
	}
	if p.version == 0 {
		t.notChanged()
		return
	}
	t.version, t.m = p.version, t.next
	t.step(session.Changed{})
}

func (t *serverSession) notChanged() { t.step(session.NotChanged{}) }

func (t *serverSession) loaded(m session.PartitionState, version int) {
	t.version = version
	if t.isOpen {
		t.m = m
	} else {
		t.base = m.Session
	}
	t.step(session.Loaded{M: m, Draw: t.w.draw()})
}
