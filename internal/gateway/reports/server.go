// Package reports serves the views of sinks and services over HTTP: a list, pages of rows, and a feed
// that says when to read again. ../openapi.yaml is the contract, and package viewread does the reading.
//
// A request needs two permissions. The operator must have named the report ([Select]), and the caller
// must have the role for it. The role is checked first, so a refusal does not tell whether a report exists.
//
// Memory is bounded (I9). Feeds and reads have a number, and each needs a few small buffers. Pages that are
// being read have a size and a number, and those that are being sent share a budget in bytes. Each caller
// has a share of all these. Equal reads take one connection together, and their page counts once.
package reports

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/share"
	"github.com/waltz-log/waltz/internal/gateway/sse"
	"github.com/waltz-log/waltz/waltz"
)

// Path is the path of the list. The reports are below it.
const Path = "/v1/reports"

// The defaults of [Options].
const (
	FeedsDefault        = 2048
	ConnectionsDefault  = 16
	SendingBytesDefault = 64 << 20
)

// Options are the limits of a [Server]. The zero value works.
type Options struct {
	// Timeout is how long a request waits for a position, and then for the database.
	// Default: [gateway.TimeoutDefault].
	Timeout time.Duration
	// TransferTimeout is how long a caller may take to receive an answer or an event.
	// Default: [gateway.TransferTimeoutDefault].
	TransferTimeout time.Duration
	// Heartbeat is the longest silence of a feed. Default: [gateway.HeartbeatDefault].
	Heartbeat time.Duration
	// FeedsMax is the size of the [share.Limit] of open feeds. Default: [FeedsDefault].
	FeedsMax int
	// ReadsMax is the same for requests that read or wait. Default: FeedsMax, so that all followers can
	// read at once, but at least [FeedsDefault].
	ReadsMax int
	// SendingBytesMax is the same for the pages that are being sent. Default: [SendingBytesDefault].
	SendingBytesMax int
	// Connections is the number of concurrent reads of each sink or service, at least 2. One caller may
	// use half of them. Default: [ConnectionsDefault].
	Connections int
	// Stop ends all feeds when it is closed. Default: a feed ends only with its request.
	Stop <-chan struct{}
	// Logger gets the errors of databases, which callers don't see. Default: none.
	Logger *slog.Logger
}

func (o Options) filled() Options {
	o.Timeout = cmp.Or(o.Timeout, gateway.TimeoutDefault)
	o.TransferTimeout = cmp.Or(o.TransferTimeout, gateway.TransferTimeoutDefault)
	o.Heartbeat = cmp.Or(o.Heartbeat, gateway.HeartbeatDefault)
	o.FeedsMax = cmp.Or(o.FeedsMax, FeedsDefault)
	o.ReadsMax = cmp.Or(o.ReadsMax, max(o.FeedsMax, FeedsDefault))
	o.SendingBytesMax = cmp.Or(o.SendingBytesMax, SendingBytesDefault)
	o.Connections = max(2, cmp.Or(o.Connections, ConnectionsDefault))
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
}

// Server is the handler of [Path] and the paths below it. Use [New] to make one.
type Server struct {
	o       Options
	catalog *catalog
	mux     *http.ServeMux
	feeds   *share.Limit
	reads   *share.Limit
	sending *jointLimit[sentPage]
}

// New returns a server of the selected reports. Call [Server.Close] in the end. If client is nil, the
// reports of a sink answer 503 until [Server.SetLog] gives it one.
func New(client *waltz.Client, selected *Selection, o Options) *Server {
	o = o.filled()
	s := &Server{
		o:       o,
		catalog: newCatalog(client, selected, o),
		mux:     http.NewServeMux(),
		feeds:   share.New(int64(o.FeedsMax)),
		reads:   share.New(int64(o.ReadsMax)),
		sending: newJointLimit[sentPage](o.SendingBytesMax),
	}
	refuse := func(w http.ResponseWriter, _ *http.Request, p *problem.Problem) { p.Write(w) }
	s.handle(Path, s.list, refuse)
	s.handle(Path+"/{source}/{view}", s.page, refuse)
	s.handle(Path+"/{source}/{view}/feed", s.follow, sse.Refuse)
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		problem.NotFound("there is no path %.100q: a report is at %s/SINK/VIEW, and %[2]s lists them", r.URL.Path, Path).Write(w)
	})
	return s
}

// handle adds a route. serve returns an error only if it has written nothing.
func (s *Server) handle(path string, serve func(http.ResponseWriter, *http.Request) error, refuse func(http.ResponseWriter, *http.Request, *problem.Problem)) {
	s.mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		err := serve(w, r)
		if err == nil {
			return
		}
		p := problemOf(err)
		if p.Status == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", "1")
		}
		s.limitTransfer(w)
		refuse(w, r, p)
	})
	s.mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Allow", "GET, HEAD")
		problem.New(http.StatusMethodNotAllowed, "method-not-allowed", "this path takes GET, HEAD, and not %.20s", r.Method).Write(w)
	})
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.mux.ServeHTTP(w, r) }

// SetSinks replaces the sinks of its last call. Those of [Sources] stay. The feeds of a sink end if it is
// gone, or if its database, its columns, its SELECTs or its rules have changed.
func (s *Server) SetSinks(sinks []Sink) { s.catalog.setSinks(sinks) }

// SetLog gives a sink its own log. nil takes that away again, and ends the sink's reads and feeds.
func (s *Server) SetLog(sink string, client *waltz.Client) {
	s.catalog.change(func() { s.catalog.logs[sink] = client })
}

// Close ends all reads and feeds, and closes the databases.
func (s *Server) Close() error { return s.catalog.close() }

// admitRead counts a request against its caller's share.
func (s *Server) admitRead(who caller.Caller) (release func(), _ error) {
	hold := s.reads.Hold(who.Key)
	if !hold.TryGrow(1) {
		hold.Release()
		return nil, problem.Busy("the gateway has %d requests for reports under way, which is its limit: try again", s.o.ReadsMax)
	}
	return hold.Release, nil
}

// waiting returns the context for one wait of a request.
func (s *Server) waiting(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.Context(), s.o.Timeout)
}

func (s *Server) limitTransfer(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(s.o.TransferTimeout)) // it fails only without a connection
}
