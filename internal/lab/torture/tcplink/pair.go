package tcplink

import (
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// pair is one connection from a client through the link to the server.
type pair struct {
	link           *Link
	client, server net.Conn
	odd            bool
	from           atomic.Int64 // the process that has dialed, or minus one that has not

	sent    []byte               // the last bytes from the client
	matched atomic.Pointer[plan] // if not nil, the client gets no more answers
}

func (p *pair) close() {
	_ = p.client.Close() // both may be closed already
	_ = p.server.Close()
}

func (p *pair) trouble() Trouble {
	t := *p.link.trouble.Load()
	if t.Half && !p.odd || t.From != 0 && !p.isFrom(t.From) {
		return Trouble{}
	}
	return t
}

// isFrom reports whether a process has made the connection.
func (p *pair) isFrom(pid int) bool {
	known := int64(pid)
	if from := p.from.Load(); from > 0 || from == -known {
		return from == known
	}
	if !process.Dialed(pid, p.client) {
		known = -known
	}
	p.from.Store(known)
	return known > 0
}

// serve passes bytes on in both directions, until the connection has ended.
func (p *pair) serve() {
	var answers sync.WaitGroup
	answers.Go(func() { p.copy(p.server, p.link.answersMax.Load(), p.answer) })
	p.copy(p.client, p.link.sentMax.Load(), p.send)
	answers.Wait()
	if plan := p.matched.Load(); plan != nil {
		close(plan.done)
	}
}

// send passes a piece on to the server. It returns false if the connection must end.
func (p *pair) send(piece []byte) bool {
	plan := p.matched.Load()
	if plan == nil {
		plan = p.match(piece)
		p.matched.Store(plan) // before the server can answer
	}
	if plan != nil && plan.moment == BeforeSent {
		return false
	}
	t := p.trouble()
	return p.pass(p.server, piece, t.Delay, t.Mute) && (plan == nil || plan.moment == Answered)
}

// answer passes a piece on to the client. It returns false if the connection must end.
func (p *pair) answer(piece []byte) bool {
	t := p.trouble()
	return p.matched.Load() == nil && p.pass(p.client, piece, t.Delay, t.Deaf)
}

const pieceBytes = 64 << 10

// copy passes bytes on in one direction, until one side is closed or the connection has used up its
// bytes.
func (p *pair) copy(from net.Conn, most int64, pass func(piece []byte) bool) {
	defer func() {
		p.close()
		p.link.mu.Lock()
		delete(p.link.pairs, p)
		p.link.mu.Unlock()
	}()
	left := int64(-1)
	if most > 0 {
		left = 1 + rand.Int64N(most)
	}
	for b := make([]byte, pieceBytes); left != 0; {
		piece := b
		if left > 0 {
			piece = b[:min(left, pieceBytes)]
		}
		n, err := from.Read(piece)
		if err != nil || !pass(piece[:n]) {
			return
		}
		if left > 0 {
			left -= int64(n)
		}
	}
	p.link.cuts.Add(1)
}

// pass passes a piece on, as the link's trouble says. It returns false if the connection is broken.
func (p *pair) pass(to net.Conn, piece []byte, delay time.Duration, drop bool) bool {
	if delay > 0 {
		p.link.harmed.Add(1)
		time.Sleep(delay)
	}
	if drop {
		p.link.harmed.Add(1)
		p.link.mu.Lock()
		defer p.link.mu.Unlock()
		if _, open := p.link.pairs[p]; open {
			p.link.pairs[p] = true
		}
		return true
	}
	_, err := to.Write(piece)
	return err == nil
}
