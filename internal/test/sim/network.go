package sim

import (
	"errors"

	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
)

// kind is the kind of a packet. The kinds from timer on are not messages but timers:
// something that a server or client will do or notice later.
type kind uint8

const (
	toStorage    kind = iota // a request to a storage, except an append
	fromStorage              // the answer to a request
	toSource                 // a read of records that will be copied
	stream                   // the next append of a link
	appended                 // the answer to an append
	refused                  // the refusal of an append
	rangeAsked               // a read of records for a replica that is behind
	rangeSent                // the answer to that
	toRegister               // a load or change of M
	fromRegister             // the answer to a load or change of M
	attemptSent
	attemptAnswered
	feedAsked
	feedSent
	confirmSent
	confirmed
	lookAsked    // a server reads the servers and the assignment
	lookAnswered // the answer to that
	assignSent   // the controller changes the assignment
	handOverSent // a server asks the last owner for the partition
	handedOver   // the answer to that
	timer
	callTimer    // a server gives up a call
	linkTimer    // a server notices a broken stream
	retryTimer   // a server tries a storage again
	reopenTimer  // a server claims another session
	lostTimer    // no majority has answered for too long
	switchTimer  // a server opens a session on the target
	touchTimer   // a server hears that M has changed
	waitedTimer  // the storages have had enough time to tell what they have promised
	flushTimer   // a server sends the next frame
	directTimer  // a server sends the replicas what they get directly
	feedTimer    // a server goes on with a replica that is behind
	rebuildTimer // a server reads the end of the log
	attemptTimer // a client sends an attempt again
	lookTimer    // a server hears that the servers or the assignment have changed
	askedTimer   // a server does not wait for a hand-over any more
	expireTimer  // a server's entry vanishes
	startTimer   // a server that has crashed starts again
)

// packet is a message under way, or a timer.
type packet struct {
	kind kind
	t    *serverSession
	s    *storage
	call *call
	link *link

	group flow.Group     // for a replica that is behind
	out   session.Output // for requests
	event session.Event  // for answers
	recs  []*rec         // for copies and feeds
	last  session.Appended
	why   error

	m       session.PartitionState
	version int

	server *server
	c      *client
	try    *attempt
	sent   sending
	answer answer
	epoch  int
	round  *round
	notice *notice
}

// call is a call that a server waits for.
type call struct {
	done   bool
	source *storage // the storage that is copied from, if it is a copy
}

var (
	errNoAnswer = errors.New("no answer")
	errMissing  = errors.New("the source has lost it")
)

func (p *packet) isMessage() bool { return p.kind < timer }

// push sends a packet or starts a timer.
func (w *world) push(p *packet) { w.flight = append(w.flight, p) }

// take removes the i-th packet from those under way, and returns it.
func (w *world) take(i int) *packet {
	p := w.flight[i]
	n := copy(w.flight[i:], w.flight[i+1:])
	w.flight[i+n] = nil
	w.flight = w.flight[:i+n]
	return p
}

// deliverSome delivers one packet, often the oldest or the newest. Packets of slow
// storages and servers come only if there are no others.
func (w *world) deliverSome(a uint16) {
	n := len(w.flight)
	if n == 0 {
		return
	}
	i := int(a>>2) % n
	switch a & 3 {
	case 0:
		i = 0
	case 1:
		i = n - 1
	}
	for range n {
		if w.slow == 0 || !w.isSlow(w.flight[i]) {
			break
		}
		i = (i + 1) % n
	}
	w.deliver(w.take(i))
}

// isSlow reports whether a packet's storage or server is slow.
func (w *world) isSlow(p *packet) bool {
	var who uint16
	if p.s != nil {
		who |= 1 << p.s.index
	}
	if p.t != nil {
		who |= 1 << (storagesMax + p.t.server.index)
	}
	return w.slow&who != 0
}

// passes reports whether the network lets a message through.
func (w *world) passes(p *packet) bool {
	server, node := serversMax, storagesMax
	if p.kind == handOverSent || p.kind == handedOver {
		return w.silent>>p.notice.to.index&1 == 0
	}
	if p.t != nil {
		server = p.t.server.index
	} else if p.server != nil {
		server = p.server.index
	}
	if p.s != nil {
		node = p.s.index
	}
	return !w.cut[server][node]
}

// deliver delivers a message, or lets a timer expire. The message is lost if the network
// is cut or the storage is down.
func (w *world) deliver(p *packet) {
	if !p.isMessage() {
		w.expire(p)
		return
	}
	w.messages++
	w.trace.add(uint64(p.kind))
	if !w.passes(p) || p.s != nil && p.toDisk() && !p.s.up {
		w.lose(p)
		return
	}
	if repeatable := p.kind == toStorage || p.kind == fromStorage || p.kind == appended || p.kind == handOverSent || p.kind == attemptSent && w.messages%8 == 0; repeatable {
		w.past[w.passed%len(w.past)] = p
		w.passed++
	}
	w.handle(p)
	if w.messages%tickEvery == 0 {
		for _, s := range w.servers {
			if s.current != nil {
				s.current.tick()
			}
		}
	}
	w.checkRecoverable()
}

// handle passes a message to its receiver.
func (w *world) handle(p *packet) {
	switch p.kind {
	case toStorage:
		p.s.request(p)
	case toSource:
		p.s.readFor(p)
	case stream:
		p.s.stream(p.link)
	case rangeAsked:
		p.s.readRange(p)
	case confirmSent:
		p.s.confirm(p)
	case toRegister:
		w.registerCalled(p)
	case attemptSent:
		p.server.attempt(p)
	case feedAsked:
		p.server.subscribed(p)
	case attemptAnswered:
		p.c.answered(p)
	case feedSent:
		p.c.fed(p)
	case lookAsked, lookAnswered, assignSent, handOverSent, handedOver:
		w.noticed(p)
	default:
		p.t.receive(p)
	}
}

// toDisk reports whether the packet is a message to a storage, which must be up to get
// it.
func (p *packet) toDisk() bool {
	return p.kind == toStorage || p.kind == toSource || p.kind == stream || p.kind == rangeAsked || p.kind == confirmSent
}

// lose drops a message. The side that waits for it or for its answer will notice later.
func (w *world) lose(p *packet) {
	switch p.kind {
	case toStorage, fromStorage, toSource, toRegister, fromRegister:
		w.push(&packet{kind: callTimer, t: p.t, s: p.s, call: p.call, out: p.out})
	case stream, appended, refused:
		p.link.breakOff()
	case rangeAsked, rangeSent:
		w.push(&packet{kind: feedTimer, t: p.t, link: p.link})
	case attemptSent, attemptAnswered:
		p.try.later()
	case feedAsked, feedSent:
		if p.epoch == p.c.epoch {
			p.c.subscribed = false
		}
	case lookAsked, lookAnswered, assignSent, handOverSent, handedOver:
		w.noticeLost(p)
	}
}

// expire carries out a timer.
func (w *world) expire(p *packet) {
	switch p.kind {
	case callTimer:
		p.t.gaveUp(p)
	case linkTimer:
		p.t.linkFailed(p.link, errNoAnswer)
	case retryTimer:
		if !w.repaired && w.messages%4 != 0 && !p.t.ended {
			w.push(p)
			return
		}
		p.t.step(session.Retry{Storage: p.s.name})
	case reopenTimer:
		switch {
		case !p.server.current.ended || w.shared && !p.server.owns || w.repaired && w.cut[p.server.index][storagesMax]:
		case w.messages%5 != 0 && !w.repaired:
			w.push(p) // it waits longer, so that another server can succeed
		default:
			p.server.open()
		}
	case lostTimer:
		p.t.lostMajority()
	case switchTimer:
		if !p.t.ended {
			p.t.server.open()
		}
	case touchTimer:
		p.t.step(session.Touched{})
	case waitedTimer:
		p.t.step(session.Waited{})
	case flushTimer:
		p.t.flush()
	case directTimer:
		p.t.sendDirect()
	case feedTimer:
		p.link.feed()
		p.t.followFlow()
	case rebuildTimer:
		p.t.rebuild()
	case attemptTimer:
		p.try.again()
	case lookTimer:
		p.server.look()
	case askedTimer:
		p.server.handedOver(p.notice)
	case expireTimer:
		w.expireEntry(p.server)
	case startTimer:
		p.server.start()
	}
}
