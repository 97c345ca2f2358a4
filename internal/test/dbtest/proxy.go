package dbtest

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"sync"
	"testing"
)

// Moment says when a connection is cut: before or after the server gets a certain text
// from the client.
type Moment int

// The moments.
const (
	BeforeSent Moment = iota // the server never gets the text
	InFlight                 // the server gets the text, but the client does not wait for the answer
	Answered                 // the server has answered, but the answer is lost
)

// Proxy passes connections on to a server, and cuts them when a test asks for it.
type Proxy struct {
	target   string
	listener net.Listener
	address  url.URL
	wg       sync.WaitGroup

	mu     sync.Mutex
	conns  map[net.Conn]struct{}
	plan   *plan // nil if there is none
	refuse bool  // new connections are cut at once
	closed bool
}

// plan is a cut that has not happened yet.
type plan struct {
	moment Moment
	text   []byte // upper case
	done   chan struct{}
}

// NewProxy starts a proxy for the server at an address. It ends with the test.
func NewProxy(t testing.TB, address string) *Proxy {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{target: u.Host, listener: l, address: *u, conns: map[net.Conn]struct{}{}}
	p.address.Host = l.Addr().String()
	p.wg.Go(p.accept)
	t.Cleanup(p.close)
	return p
}

// URL returns the address that was passed to NewProxy, with the proxy's host and port.
func (p *Proxy) URL() string { return p.address.String() }

// Cut closes all connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		_ = c.Close() // it may be closed already
	}
}

// Refuse closes all connections, and new ones at once, until Accept is called.
func (p *Proxy) Refuse() {
	p.mu.Lock()
	p.refuse = true
	p.mu.Unlock()
	p.Cut()
}

// Accept ends what Refuse has begun.
func (p *Proxy) Accept() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuse = false
}

// CutAt cuts the next connection whose client sends a text. Upper and lower case don't
// matter. CutAt returns at once. The channel is closed when the connection is cut. If
// CutAt is called again before that, only the later call counts.
func (p *Proxy) CutAt(m Moment, text string) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.plan = &plan{m, bytes.ToUpper([]byte(text)), make(chan struct{})}
	return p.plan.done
}

func (p *Proxy) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	_ = p.listener.Close()
	p.Cut()
	p.wg.Wait()
}

func (p *Proxy) accept() {
	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}
		s, err := net.Dial("tcp", p.target)
		if err != nil {
			_ = c.Close() // the client sees a server that is down
			continue
		}
		if !p.add(c, s) {
			continue // if the proxy is closed, there are no more connections
		}
		w := &wire{p: p, client: c, server: s}
		p.wg.Go(w.forth)
		p.wg.Go(w.back)
	}
}

// add remembers the two connections of a pair. If the proxy refuses connections or is closed,
// it closes them and returns false.
func (p *Proxy) add(pair ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range pair {
		if p.closed || p.refuse {
			_ = c.Close()
			continue
		}
		p.conns[c] = struct{}{}
	}
	return !p.closed && !p.refuse
}

// match returns the plan, and removes it from the proxy, if sent contains its text. The
// text must end in the last n bytes of sent. The bytes before them were sent earlier,
// perhaps before there was a plan.
func (p *Proxy) match(sent []byte, n int) *plan {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.plan == nil {
		return nil
	}
	sent = sent[max(0, len(sent)-n-len(p.plan.text)+1):]
	if !bytes.Contains(bytes.ToUpper(sent), p.plan.text) {
		return nil
	}
	defer func() { p.plan = nil }()
	return p.plan
}

// wire is one connection from a client through the proxy to the server.
type wire struct {
	p              *Proxy
	client, server net.Conn

	mu   sync.Mutex
	drop *plan // if not nil, the client gets no more answers
}

func (w *wire) close() {
	_ = w.client.Close()
	_ = w.server.Close()
	w.p.mu.Lock()
	defer w.p.mu.Unlock()
	delete(w.p.conns, w.client)
	delete(w.p.conns, w.server)
}

// overlap is the number of bytes of the last piece that are searched again, because a
// text may arrive in two pieces.
const overlap = 64

// forth copies bytes from the client to the server.
func (w *wire) forth() {
	defer w.close()
	b := make([]byte, 64<<10)
	kept := 0
	for {
		n, err := w.client.Read(b[kept:])
		if err != nil {
			return
		}
		seen, piece := b[:kept+n], b[kept:kept+n]
		if !w.pass(seen, piece) {
			return
		}
		kept = copy(b, seen[max(0, len(seen)-overlap):])
	}
}

// pass sends a piece on to the server. It returns false if the connection must be cut.
func (w *wire) pass(seen, piece []byte) bool {
	plan := w.p.match(seen, len(piece))
	if plan != nil && plan.moment == BeforeSent {
		close(plan.done)
		return false
	}
	if plan != nil { // also if it is InFlight: the server may answer before the connection is cut
		w.mu.Lock()
		w.drop = plan
		w.mu.Unlock()
	}
	_, err := w.server.Write(piece)
	if plan != nil && plan.moment == InFlight {
		close(plan.done)
		return false
	}
	return err == nil
}

// back copies answers from the server to the client.
func (w *wire) back() {
	defer w.close()
	b := make([]byte, 64<<10)
	for {
		n, err := w.server.Read(b)
		w.mu.Lock()
		drop := w.drop
		w.mu.Unlock()
		if drop != nil {
			if drop.moment == Answered {
				close(drop.done)
			}
			return
		}
		if err != nil {
			return
		}
		if _, err := io.Copy(w.client, bytes.NewReader(b[:n])); err != nil {
			return
		}
	}
}
