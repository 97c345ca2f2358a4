// Package httpserver is the life cycle of an HTTP server behind a load balancer. Services, package app and programs
// with transaction contexts all use it, so they stop in the same way.
package httpserver

import (
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// HeaderMax is the time in which a caller must send the headers of a request.
	HeaderMax = 10 * time.Second
	// idleMax is longer than load balancers keep an idle connection.
	idleMax = 15 * time.Minute
)

// Server is an HTTP server that can stop without losing a request. Its limits may be changed before it serves.
type Server struct {
	http.Server
	// InUse means that a balancer may be sending requests here. The first connection sets it.
	InUse atomic.Bool

	draining atomic.Bool
	open     atomic.Int64 // the number of connections
}

// New returns a server for HTTP/1 and unencrypted HTTP/2. Some proxies pass on that a caller has left only in the latter.
func New(handler http.Handler, logger *slog.Logger) *Server {
	s := &Server{Server: http.Server{ReadHeaderTimeout: HeaderMax, ReadTimeout: HeaderMax, IdleTimeout: idleMax, Protocols: new(http.Protocols)}}
	s.ErrorLog = slog.NewLogLogger(logger.Handler(), slog.LevelError)
	s.ConnState = s.count
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.draining.Load() {
			w.Header().Set("Connection", "close")
		}
		handler.ServeHTTP(w, r)
	})

	// By default, one body that is not read yet fills the window of its connection, and stalls all others there.
	s.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams:          250,
		MaxReceiveBufferPerStream:     64 << 10,  // what a client may send before it has read the server's settings
		MaxReceiveBufferPerConnection: 4<<20 - 1, // the largest that package http documents; it has room for 63 bodies
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	return s
}

func (s *Server) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.open.Add(1)
		s.InUse.Store(true)
	case http.StateClosed, http.StateHijacked:
		s.open.Add(-1)
	}
}

// Start serves until stop is called, which closes all connections at once. It is for metrics and probes, whose
// callers lose nothing by that.
func (s *Server) Start(l net.Listener) (stop func()) {
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) }) // it ends when the server is closed
	return func() {
		_ = s.Close() // it fails only if the listener is closed already
		serving.Wait()
	}
}
