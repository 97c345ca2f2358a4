package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/gateway/compress"
	"github.com/waltz-log/waltz/internal/gateway/ticket"
	"github.com/waltz-log/waltz/internal/rpc/guard"
	"github.com/waltz-log/waltz/internal/rpc/secure"
)

// RateDefault is a rate that only a caller gone wild reaches. A request may have thousands of transactions.
const RateDefault = 10_000

// Limits of connections.
const (
	connectionsMax = 10_000           // further ones wait, unless their address has few
	waitingMax     = 4096             // connections that wait in this process
	headerMax      = 10 * time.Second // for the handshake, and for the header of a request
	headerBytesMax = 64 << 10
	idleMax        = 2 * time.Minute
	stallMax       = time.Minute // for a connection of HTTP/2 that takes no bytes
)

// ErrOpen means that a server without a policy would be reached from other machines.
var ErrOpen = errors.New("other machines could reach this address, and nobody is asked for credentials")

// Options say where a server listens, and who may call it.
type Options struct {
	// Listen is the address, host:port. Without a policy, it must be a loopback address.
	Listen string
	// Policy is the name of the policy file. It needs Identity or BehindProxy. Default: no credentials.
	Policy string
	// Identity is from [secure.LoadHTTPS]. It needs Policy. Default: no TLS.
	Identity *secure.Identity
	// Allow has the names of the certificates that may connect. Default: all.
	Allow []string
	// Rate is the number of requests that a caller may send in a second, also all at once. Default: no limit.
	Rate int
	// BehindProxy says that a proxy ends the callers' TLS. It needs Policy, and only tokens count.
	BehindProxy bool
	// Proxies may say who the caller is. Default: the caller is the other end of the connection.
	Proxies Proxies
	// PublicURL is where callers reach the server. Without a policy, it must be local.
	PublicURL PublicURL
	// Origins are the sites whose pages may call the paths below /v1/. Default: none.
	Origins []Origin
	// TicketKey signs tickets. Default: a random key with BehindProxy, with Origins, or without a policy.
	// Otherwise there are no tickets.
	TicketKey *ticket.Key
	// Health serves /healthz without credentials. Default: only with BehindProxy, or without a policy.
	Health bool
	// Gzip compresses answers.
	Gzip bool
	// Logger gets refusals and changes of the policy. Default: none.
	Logger *slog.Logger
}

func (o Options) check() error {
	switch {
	case o.Policy != "" && o.Identity == nil && !o.BehindProxy:
		return errors.New("a policy needs TLS, or a proxy that ends it")
	case o.Policy == "" && (o.Identity != nil || o.BehindProxy || !o.PublicURL.IsLocal()):
		return errors.New("TLS, a proxy and a public URL need a policy")
	}
	return nil
}

// Server is an HTTP server that lets only allowed requests through. Use [Listen] to make one.
type Server struct {
	listener net.Listener
	gate     *gate
	tls      bool
	gzip     bool
	http     *http.Server
	stopping chan struct{}
	failed   chan error
	running  sync.WaitGroup
	cancel   context.CancelFunc // ends the following of the policy
}

// Listen takes the address. Callers wait until [Server.Serve]. Call [Server.Close] at the end.
func Listen(ctx context.Context, o Options) (*Server, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	g, err := newGate(o)
	if err != nil {
		return nil, err
	}
	l, err := listen(ctx, o.Listen, o.Policy == "")
	if err != nil {
		return nil, err
	}
	s := &Server{listener: l, gate: g, tls: o.Identity != nil, gzip: o.Gzip, stopping: make(chan struct{}), failed: make(chan error, 1), cancel: func() {}}
	s.http = &http.Server{
		ReadHeaderTimeout: headerMax, IdleTimeout: idleMax, MaxHeaderBytes: headerBytesMax,
		HTTP2:    &http.HTTP2Config{WriteByteTimeout: stallMax},
		ErrorLog: g.warnings.forServer(), DisableGeneralOptionsHandler: true,
	}
	if o.BehindProxy {
		s.http.HTTP2.MaxConcurrentStreams = connectionsMax // a proxy may send all its callers over one connection
	}
	if s.tls {
		s.http.TLSConfig = o.Identity.HTTPSConfig(o.Allow...)
	}
	return s, nil
}

// listen resolves the address once. So what it has checked is what it binds.
func listen(ctx context.Context, address string, loopback bool) (net.Listener, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listen for HTTP on %s: %w", address, err)
	}
	if loopback && !resolved.IP.IsLoopback() {
		return nil, ErrOpen
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", resolved.String())
	if err != nil {
		return nil, fmt.Errorf("listen for HTTP on %s: %w", address, err)
	}
	return newSharedListener(l, connectionsMax, waitingMax), nil
}

// URL returns where a browser on this machine finds the server.
func (s *Server) URL() string {
	scheme, address := "http://", s.listener.Addr().String()
	if s.tls {
		scheme = "https://"
	}
	if tcp, is := s.listener.Addr().(*net.TCPAddr); is && tcp.IP.IsUnspecified() {
		address = "localhost:" + strconv.Itoa(tcp.Port)
	}
	return scheme + address
}

// Serve begins to pass the allowed requests to a handler. Call it once.
// healthy decides the answer of /healthz. It must limit its own time.
func (s *Server) Serve(next http.Handler, healthy func(context.Context) error) {
	if s.gzip {
		next = compress.Handler(next)
	}
	s.http.Handler = s.gate.wrap(next, healthy)
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	serve := func() error { return s.http.Serve(s.listener) }
	if s.tls {
		serve = func() error { return s.http.ServeTLS(s.listener, "", "") }
	}
	if p := s.gate.policy; p != nil {
		s.running.Go(func() { p.file.Follow(ctx, p.checkFeeds) })
	}
	s.running.Go(func() {
		if err := serve(); !errors.Is(err, http.ErrServerClosed) {
			s.failed <- fmt.Errorf("serve on %s: %w", s.URL(), err)
		}
	})
}

// Stopping is closed when [Server.Stop] begins. Handlers must then end their streams.
func (s *Server) Stopping() <-chan struct{} { return s.stopping }

// Failed receives the error if the server ends without a stop.
func (s *Server) Failed() <-chan error { return s.failed }

// Stop takes no more requests, and waits for those under way until ctx ends. Then it closes the
// server. Call it at most once.
func (s *Server) Stop(ctx context.Context) {
	close(s.stopping)
	if err := s.http.Shutdown(ctx); err != nil {
		s.gate.warnings.log.Warn("HTTP requests were still under way at the end of the stop, and are cut off", "error", err)
	}
	s.Close()
}

// Close closes all connections at once. It may be called again.
func (s *Server) Close() {
	_ = s.http.Close() // both fail only if the listener is closed already
	_ = s.listener.Close()
	s.cancel()
	s.running.Wait()
}

// Collectors returns the metrics of the requests.
func (s *Server) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.gate.requests, s.gate.open}
}

// PolicyCollectors returns the metrics of the policy. A process that also serves gRPC has them already.
func (s *Server) PolicyCollectors() []prometheus.Collector {
	if s.gate.policy == nil {
		return nil
	}
	return guard.PolicyCollectors(s.gate.policy.file, &s.gate.policy.denials)
}
