package network

import (
	"net"

	"github.com/waltz-log/waltz/internal/rpc/memnet"
)

// backlogMax is how many connections may wait for Accept. Further ones are refused.
const backlogMax = 1024

type listener struct {
	network *Network
	backlog chan net.Conn
}

// Listen returns a listener for connections of all three kinds. Close it before the next call.
func (n *Network) Listen() net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listener = &listener{network: n, backlog: make(chan net.Conn, backlogMax)}
	return n.listener
}

// offer passes a connection to the listener, and reports whether it was taken.
func (n *Network) offer(conn net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listener == nil {
		return false
	}
	select {
	case n.listener.backlog <- conn:
		return true
	default:
		return false
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	conn, open := <-l.backlog
	if !open {
		return nil, net.ErrClosed
	}
	return conn, nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return memnet.Addr(l.network.self.Address) }

// Close implements net.Listener.
func (l *listener) Close() error {
	n := l.network
	n.mu.Lock()
	if n.listener == l {
		n.listener = nil
		close(l.backlog)
	}
	n.mu.Unlock()
	for conn := range l.backlog {
		conn.Close()
	}
	return nil
}
