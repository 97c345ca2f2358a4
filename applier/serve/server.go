package serve

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/crosssite"
	"github.com/waltz-log/waltz/internal/base/h2c"
	"github.com/waltz-log/waltz/internal/base/httpstop"
)

// The limits of one connection.
const (
	headerMax      = 5 * time.Second
	headerBytesMax = 16 << 10
	idleMax        = 2 * time.Minute
)

// leaveMax is how long a drain waits for clients to close their connections, and leaveLook
// is how often it looks whether they have.
const (
	leaveMax  = time.Second
	leaveLook = 10 * time.Millisecond
)

// server is an HTTP server that answers every request it was sent before it ends.
//
// http.Server.Shutdown is not enough for that. It closes idle connections. If a client begins
// to send on one at that moment, it gets no answer. So the server stops in two steps, which
// are called a drain. First, every answer says "Connection: close", and clients open their
// next connection to another instance. Then the server closes the remaining connections,
// which have been idle for a while.
type server struct {
	http.Server
	draining atomic.Bool
	open     atomic.Int64 // number of open connections
	inUse    atomic.Bool  // there has been a connection, so a balancer may be sending requests here
}

func newServer(o Options) *server {
	s := &server{}
	s.Server = http.Server{
		Handler: s.leaving(o.Handler, o.RequestMax), ReadHeaderTimeout: headerMax, ReadTimeout: headerMax + o.RequestMax, WriteTimeout: headerMax + 2*o.RequestMax,
		IdleTimeout: idleMax, MaxHeaderBytes: headerBytesMax, ConnState: s.count,
	}
	h2c.Accept(&s.Server)
	return s
}

func (s *server) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.open.Add(1)
		s.inUse.Store(true)
	case http.StateClosed, http.StateHijacked:
		s.open.Add(-1)
	case http.StateActive, http.StateIdle:
	}
}

// sameSite answers 403 to a browser's write from another site.
func sameSite(origins *crosssite.Guard, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := origins.Check(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// leaving adds "Connection: close" to all answers that are sent during a drain. It also gives each
// request its deadline.
func (s *server) leaving(h http.Handler, requestMax time.Duration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestMax)
		defer cancel()
		h.ServeHTTP(&leavingWriter{ResponseWriter: w, draining: &s.draining}, r.WithContext(ctx))
	})
}

type leavingWriter struct {
	http.ResponseWriter
	draining *atomic.Bool
}

// WriteHeader implements http.ResponseWriter.
func (w *leavingWriter) WriteHeader(status int) {
	if w.draining.Load() {
		w.Header().Set("Connection", "close")
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter, for an answer that sets no status.
func (w *leavingWriter) Write(p []byte) (int, error) {
	if w.draining.Load() && w.Header().Get("Connection") == "" {
		w.Header().Set("Connection", "close") // has no effect if the header is already sent
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController find the writer below.
func (w *leavingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// drain ends the server, and then the decisions. If running has ended, the background has failed. Requests
// would then wait for a view that stands still, so they end at once.
func (s *server) drain(running context.Context, o Options) error {
	if running.Err() != nil {
		return s.Close()
	}

	s.draining.Store(true)
	if o.Draining != nil {
		o.Draining()
	}
	times := httpstop.Times{Began: time.Now(), RequestsMax: o.DrainMax, Max: o.DrainMax}
	if s.inUse.Load() {
		times.Delay = o.StopDelay
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(running), o.DrainMax)
	defer cancel()

	s.letLeave(running, min(leaveMax, o.DrainMax/2))
	if err := httpstop.Stop(running, &s.Server, times); err != nil {
		return fmt.Errorf("drain: requests were still under way after %s: %w", o.DrainMax, err)
	}
	if o.Shutdown == nil {
		return nil
	}
	return o.Shutdown(ctx)
}

// letLeave waits until all clients have closed their connections, for a limited time.
func (s *server) letLeave(ctx context.Context, most time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	look := time.NewTicker(leaveLook)
	defer look.Stop()
	for s.open.Load() > 0 {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}
