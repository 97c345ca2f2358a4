package pgfollow

import (
	"net"
	"sync"
	"sync/atomic"
)

// socket is a network connection, below TLS, that a watcher may interrupt. Afterwards only reads
// fail. The driver reads after each statement, but not after its goodbye, so a pool with an
// interrupted connection still closes without an error.
type socket struct {
	net.Conn
	interrupted atomic.Bool
	closed      chan struct{}
	closing     sync.Once
}

func (s *socket) interrupt() {
	s.interrupted.Store(true)
	_ = s.Close() // its user gets an error from Read
}

// Write implements net.Conn.
func (s *socket) Write(data []byte) (int, error) {
	n, err := s.Conn.Write(data)
	if s.interrupted.Load() {
		return len(data), nil
	}
	return n, err
}

// Close implements net.Conn. It may be called twice.
func (s *socket) Close() (err error) {
	s.closing.Do(func() {
		close(s.closed)
		err = s.Conn.Close()
	})
	return err
}
