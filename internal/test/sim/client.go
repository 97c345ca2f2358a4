package sim

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

const (
	clientsMax  = 3
	locks       = 5 // number of different lock IDs
	attemptsMax = 6 // unanswered attempts of one client
)

// client computes transactions from its view and appends them. Its view is what it was
// fed. It talks to the server that seems to own the partition.
type client struct {
	w          *world
	index      int
	hwm        txn.ID
	epoch      int // number of its last subscription
	subscribed bool
	open       []*attempt
	sendings   []*attempt      // everything that servers have got from it
	guess      int             // server that seems to own the partition
	lastOn     [locks]*attempt // its last attempt that took each lock for write or append
}

// attempt is one request ID.
type attempt struct {
	c          *client
	request    txn.RequestID
	n          uint64
	locks      []txn.Lock
	bases      []base
	hwm        txn.ID // high-water mark of the view that it was computed from
	mark       txn.ID // high-water mark when it was first sent
	unsure     bool   // it was sent before, and may have been committed
	waiting    bool   // its timer runs
	timer      packet // it has only one, so there is no need for a new one each time
	resting    bool   // it waits for the answers of its bases
	done       bool
	failed     bool   // it is done, and its client was told that it is refused
	told       txn.ID // the ID in its client's answer
	committed  txn.ID // its transaction ID
	refused    bool   // a server has refused it, which is final
	recoveries int    // number of forced recoveries before it
}

// sending has the fields that can differ between two sendings of an attempt.
type sending struct {
	mark           txn.ID
	resent         bool
	basesCommitted bool // also true if it has none
}

// answer is the result of an append.
type answer struct {
	what what
	id   txn.ID // the transaction, the cause of a conflict, the floor or the mark
}

type what uint8

const (
	committedAnswer what = 1 + iota
	conflictAnswer
	staleAnswer
	markTooOld
	tooEarly
	unknownAnswer // it may be committed, now or later
)

func (c *client) submit(b uint16) {
	if len(c.open) >= attemptsMax {
		c.open[int(b)%len(c.open)].again()
		return
	}
	c.begin(b).send()
}

// begin computes a transaction from the current view.
func (c *client) begin(b uint16) *attempt {
	n := c.w.number()
	try := &attempt{c: c, n: n, request: requestID(n), hwm: c.hwm, mark: c.hwm, committed: txn.None, locks: drawLocks(b), recoveries: c.w.recoveries}
	c.open = append(c.open, try)
	c.w.attempts[try.request] = try
	c.w.note("client %d appends request %d, high-water mark %d", int64(c.index+1), int64(n), int64(c.hwm))
	c.chain(try)
	return try
}

// number gives a sending of an attempt the next number in the client's stream.
func (c *client) number(try *attempt) uint64 {
	c.sendings = append(c.sendings, try)
	return uint64(len(c.sendings)) - 1
}

// drawLocks returns up to two locks that are determined by a number.
func drawLocks(b uint16) []txn.Lock {
	modes := [...]txn.LockMode{txn.LockWrite, txn.LockWrite, txn.LockRead, txn.LockAppend}
	var drawn []txn.Lock
	for range b % 4 % 3 {
		b /= 4
		drawn = append(drawn, txn.Lock{Hash: txn.LockHash(b%locks) + 1, Mode: modes[b/8%4]})
		b /= 8
	}
	return drawn
}

func (a *attempt) send() {
	w := a.c.w
	server := w.servers[a.c.guess%len(w.servers)]
	w.push(&packet{kind: attemptSent, server: server, c: a.c, try: a, sent: a.sending()})
}

// later sends the attempt again after a while.
func (a *attempt) later() {
	if a.waiting || a.done {
		return
	}
	a.waiting = true
	a.timer = packet{kind: attemptTimer, c: a.c, try: a}
	a.c.w.push(&a.timer)
}

func (a *attempt) again() {
	a.waiting = false
	if a.done {
		return
	}
	a.unsure = true
	a.c.guess++
	a.send()
}

// answered handles a server's answer.
func (c *client) answered(p *packet) {
	a := p.try
	if a.done {
		return
	}
	if p.t.givenUp() {
		a.later()
		return
	}
	c.guess = p.t.server.index
	if p.answer.what == tooEarly {
		a.behindBases()
		return
	}
	if p.answer.what == unknownAnswer {
		a.later()
		return
	}
	if p.answer.what == markTooOld {
		if !a.unsure {
			a.mark = max(a.mark, p.answer.id)
		}
		a.send()
		return
	}
	c.finish(a, p.answer)
}

// finish ends an attempt with its final answer.
func (c *client) finish(a *attempt, final answer) {
	a.done, a.failed, a.told = true, final.what != committedAnswer, final.id
	for i, other := range c.open {
		if other == a {
			c.open = append(c.open[:i], c.open[i+1:]...)
			break
		}
	}
	c.tellFollowers(a)
}

// subscription is a session's feed to one client. Only one message is under way at a time.
type subscription struct {
	epoch  int // 0 if there is no subscription
	next   txn.ID
	moving bool
}

// subscribe asks a server for everything after the client's high-water mark.
func (c *client) subscribe(server int) {
	c.epoch++
	c.subscribed = true
	c.w.push(&packet{kind: feedAsked, server: c.w.servers[server%len(c.w.servers)], c: c, epoch: c.epoch, last: session.Appended{Last: c.hwm}})
}

func (s *server) subscribed(p *packet) {
	t := s.current
	if t == nil || t.ended || !t.isOpen || t.givenUp() {
		if p.epoch == p.c.epoch {
			p.c.subscribed = false
		}
		return
	}
	t.subs[p.c.index] = subscription{epoch: p.epoch, next: p.last.Last + 1}
	t.feed(p.c, t.leader.Committed())
}

func (t *serverSession) feedAll(committed txn.ID) {
	for _, c := range t.w.clients {
		t.feed(c, committed)
	}
}

// feed sends a client its next committed records (I6).
func (t *serverSession) feed(c *client, committed txn.ID) {
	sub := &t.subs[c.index]
	if sub.epoch == 0 || sub.moving || sub.next > committed {
		return
	}
	last := min(sub.next+4, committed)
	if high := t.leader.High(); sub.next <= high {
		last = min(last, high)
	}
	recs, ok := t.read(sub.next, last)
	if !ok {
		return
	}
	t.w.checkFed(t, recs)
	sub.next, sub.moving = last+1, true
	t.w.push(&packet{kind: feedSent, t: t, c: c, epoch: sub.epoch, recs: recs})
}

// fed handles the next records of a feed. They must follow the last ones (I6).
func (c *client) fed(p *packet) {
	if sub := &p.t.subs[c.index]; sub.epoch == p.epoch {
		sub.moving = false
	}
	if p.epoch != c.epoch || p.t.givenUp() {
		return
	}
	for _, r := range p.recs {
		c.w.checkReceived(c, r)
		c.hwm = r.id
	}
	if !p.t.ended {
		p.t.feed(c, p.t.leader.Committed())
	}
}
