// Package tcplink passes TCP connections on to a server, and breaks them when it is told to. It
// can cut them, at once or at a certain text, delay them, or drop everything that one side sends,
// so that the other side believes that the connection still works.
package tcplink

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Link listens at an address, and passes connections on to another one. All methods may be called
// concurrently.
type Link struct {
	listener net.Listener
	running  sync.WaitGroup

	to         atomic.Pointer[[]string]
	trouble    atomic.Pointer[Trouble]
	plan       atomic.Pointer[plan] // nil if there is none
	sentMax    atomic.Int64
	answersMax atomic.Int64
	cuts       atomic.Int64
	harmed     atomic.Int64

	mu     sync.Mutex
	pairs  map[*pair]bool // value: bytes were dropped
	closed bool
}

// Trouble is what is wrong with a link. The zero value is a healthy link.
type Trouble struct {
	Mute   bool          // drop what clients send
	Deaf   bool          // drop what the server answers
	Refuse bool          // cut new connections at once
	Delay  time.Duration // wait before each piece is passed on, in both directions
	Half   bool          // only every second connection has this trouble
	From   int           // if not 0, only the connections of this process have it
}

// Listen starts a link. It listens on address, and connects to another address for each connection.
func Listen(address, to string) (*Link, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	k := &Link{listener: l, pairs: map[*pair]bool{}}
	k.MoveTo(to)
	k.trouble.Store(&Trouble{})
	k.running.Go(k.accept)
	return k, nil
}

// Address returns the address where the link listens.
func (l *Link) Address() string { return l.listener.Addr().String() }

// MoveTo passes new connections on to another server, or to several in turn. Open connections stay
// where they are, as after a change in DNS.
func (l *Link) MoveTo(server string, more ...string) {
	to := append([]string{server}, more...)
	l.to.Store(&to)
}

// LimitBytes makes the link cut each new connection after a random number of bytes: at most sent
// from the client, or answers from the server. With 0, there is no limit.
func (l *Link) LimitBytes(sent, answers int64) {
	l.sentMax.Store(sent)
	l.answersMax.Store(answers)
}

// Set changes the link's trouble. Connections stay open. But a connection that has lost bytes can't
// be used any more, so it is cut as soon as the link is healthy again.
func (l *Link) Set(t Trouble) {
	l.trouble.Store(&t)
	if t.Mute || t.Deaf {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, lossy := range l.pairs {
		if lossy {
			p.close()
		}
	}
}

// Cut closes all connections, and returns how many there were.
func (l *Link) Cut() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range l.pairs {
		p.close()
	}
	return len(l.pairs)
}

// Connections returns how many connections there are.
func (l *Link) Connections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pairs)
}

// Cuts returns how many connections were cut because of [Link.LimitBytes].
func (l *Link) Cuts() int64 { return l.cuts.Load() }

// Harmed returns how many pieces of data were dropped or delayed, and connections refused, so far.
func (l *Link) Harmed() int64 { return l.harmed.Load() }

// Close ends the link and its connections.
func (l *Link) Close() error {
	err := l.listener.Close()
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.Cut()
	l.running.Wait()
	return err
}

func (l *Link) accept() {
	for n := 0; ; n++ {
		client, err := l.listener.Accept()
		if err != nil {
			return
		}
		p := &pair{link: l, client: client, odd: n%2 == 1}
		if p.trouble().Refuse {
			l.harmed.Add(1)
			_ = client.Close()
			continue
		}
		to := *l.to.Load()
		if p.server, err = net.Dial("tcp", to[n%len(to)]); err != nil {
			_ = client.Close() // the client sees a server that is down
			continue
		}
		l.add(p)
		l.running.Go(p.serve)
	}
}

// add remembers a pair, so that it ends with the link.
func (l *Link) add(p *pair) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pairs[p] = false
	if l.closed || p.trouble().Refuse { // it may have begun to refuse while the server was dialed
		p.close()
	}
}
