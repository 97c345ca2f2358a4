// Package gateway serves a log over HTTP and JSON. openapi.yaml is the contract.
//
// It is a client of the log and keeps no state, so any number of gateways can serve one log, and a caller
// may change between them at any time. It does not ask who the caller is: package access does.
//
// An append with a request ID is always sent as if it had been sent before ([waltz.Transaction.Request]).
// So the log itself finds the first sending. The log does not say whether it has, so the gateway
// reads the transaction back, and refuses a request ID that was used for other content.
//
// The log's request ID is a hash of the caller's request ID and high-water mark. The mark is part of
// it because the search for the first sending begins there. Otherwise a repeat with a higher mark
// would be found only sometimes.
//
// Memory is bounded (I9): bodies and the turns of feeds have limits in bytes, and pages and feeds have a
// size and a number. Each caller has a share of these limits: see package share.
package gateway

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/share"
	"github.com/waltz-log/waltz/internal/gateway/sse"
	"github.com/waltz-log/waltz/internal/gateway/tail"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/ops/voidindex"
	"github.com/waltz-log/waltz/waltz"
)

// The defaults of [Options].
const (
	TimeoutDefault         = 10 * time.Second
	TransferTimeoutDefault = 30 * time.Second
	HeartbeatDefault       = 15 * time.Second
	ProbeDefault           = 2 * time.Second
	FeedsDefault           = 256
)

// Options are the limits of a gateway. The zero value works.
type Options struct {
	// Timeout is how long a request waits for the log. Default: [TimeoutDefault].
	Timeout time.Duration
	// TransferTimeout is how long a caller may take to send a body, or to receive an answer or a part of a feed.
	// Then its connection is closed. Default: [TransferTimeoutDefault].
	TransferTimeout time.Duration
	// Heartbeat is the longest silence of a feed. Default: [HeartbeatDefault].
	Heartbeat time.Duration
	// Probe is how often a silent partition with feeds is asked whether it is there. Default: [ProbeDefault].
	Probe time.Duration
	// FeedsMax is the number of feeds that may be open at once. Beyond it, only callers with few feeds
	// get more. Default: [FeedsDefault].
	FeedsMax int
	// AdmitAll turns off the refusal of appends under overload. See package admission.
	AdmitAll bool
	// Kinds names headers that a program has chosen itself. The log keeps no names for those. In
	// requests and answers, such a name stands for its header. Default: none.
	Kinds KindNames
	// Stop ends all feeds when it is closed, so that a server can shut down. Other requests go on.
	// Default: a feed ends only with its request.
	Stop <-chan struct{}
	// Logger gets warnings. Default: none are logged.
	Logger *slog.Logger
}

const (
	bodiesBytesMax = 256 << 20 // of all appends that are being served
	pagesMax       = 32        // that are being read or sent
	lookupsMax     = 32        // transactions that are being read for their stamps
)

type gateway struct {
	o        Options
	client   *waltz.Client
	identity *identity
	names    *notation.Names
	voids    *voidindex.Index
	tails    *tail.Tails
	buffers  sync.Pool // of *[]byte
	openAPI  func() ([]byte, error)
	warnings rate.Sometimes
	appends  *admission.Gate

	bodies, turns         *share.Limit // in bytes
	pages, feeds, lookups *share.Limit
}

// New returns the handler of all paths below /v1/.
func New(client *waltz.Client, o Options) http.Handler {
	o.Timeout = cmp.Or(o.Timeout, TimeoutDefault)
	o.TransferTimeout = cmp.Or(o.TransferTimeout, TransferTimeoutDefault)
	o.Heartbeat = cmp.Or(o.Heartbeat, HeartbeatDefault)
	o.Probe = cmp.Or(o.Probe, ProbeDefault)
	o.FeedsMax = cmp.Or(o.FeedsMax, FeedsDefault)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	g := &gateway{
		o:        o,
		client:   client,
		identity: &identity{client: client, wait: min(identityWait, o.Timeout)},
		names:    notation.NewNames(client),
		tails:    tail.New(client, o.Probe),
		buffers:  sync.Pool{New: func() any { return new([]byte) }},
		openAPI:  sync.OnceValues(openAPIJSON),
		warnings: rate.Sometimes{Interval: time.Minute},
		appends:  admission.New(admission.Options{RequestMax: o.Timeout, AdmitAll: o.AdmitAll}),
		bodies:   share.New(bodiesBytesMax),
		turns:    share.New(max(turnsBytesMax, 4*turnWeight(client.Limits()))),
		pages:    share.New(pagesMax),
		feeds:    share.New(int64(o.FeedsMax)),
		lookups:  share.New(lookupsMax),
	}
	g.voids = voidindex.New(client, g.names)
	mux, methods := http.NewServeMux(), map[string][]string{}
	for _, r := range g.routes() {
		mux.HandleFunc(r.method+" "+r.path, g.handler(r))
		methods[r.path] = append(methods[r.path], r.method)
	}
	for path, allowed := range methods {
		if slices.Contains(allowed, http.MethodGet) {
			allowed = append(allowed, http.MethodHead)
		}
		allow := strings.Join(allowed, ", ")
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", allow)
			problem.New(http.StatusMethodNotAllowed, "method-not-allowed", "this path takes %s, and not %.20s", allow, r.Method).Write(w)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		problem.NotFound("there is no path %.100q: /v1/openapi.json lists all", r.URL.Path).Write(w)
	})
	return mux
}

// route is one operation of the OpenAPI document.
type route struct {
	method, path string
	parameters   []string          // of the query
	serve        func(*call) error // it returns an error only if it has written nothing
}

const openAPIPath = "/v1/openapi.json"

func (g *gateway) routes() []route {
	const partition = "/v1/partitions/{partition}"
	filters := []string{"kind", "internal", "key", "lock", "data"}
	feed := slices.Concat(filters, []string{sse.LastEventIDParameter, sse.ProblemsParameter})
	return []route{
		{http.MethodGet, openAPIPath, nil, g.describeAPI},
		{http.MethodGet, "/v1/log", nil, g.describeLog},
		{http.MethodGet, "/v1/kinds", nil, g.kinds},
		{http.MethodGet, "/v1/partition-of", []string{"key"}, g.partitionOf},
		{http.MethodGet, "/v1/partitions", nil, g.highWaterMarks},
		{http.MethodGet, partition, nil, g.highWaterMark},
		{http.MethodGet, partition + "/transactions", append([]string{"from", "to", "since", "until", "order", "limit", "cursor"}, filters...), g.page},
		{http.MethodPost, partition + "/transactions", nil, g.append},
		{http.MethodPost, partition + "/append", nil, g.appendOne},
		{http.MethodGet, partition + "/transactions/{id}", []string{"data"}, g.transaction},
		{http.MethodGet, partition + "/feed", append([]string{"from", "stamp"}, feed...), g.follow},
		{http.MethodGet, "/v1/feed", append([]string{"partition", "from", "after"}, feed...), g.followAll},
	}
}

func (g *gateway) handler(r route) http.HandlerFunc {
	feed := strings.HasSuffix(r.path, "/feed")
	return func(w http.ResponseWriter, request *http.Request) {
		ctx := request.Context()
		c := &call{w: w, r: request, caller: caller.From(ctx), timeout: g.o.Timeout, transferTimeout: g.o.TransferTimeout}
		var err error
		if r.path != openAPIPath {
			err = g.identity.check(ctx)
		}
		if err == nil {
			err = c.parse(r.parameters, g.client.Partitions())
		}
		if err == nil {
			err = r.serve(c)
		}
		if err != nil {
			c.fail(g.explain(ctx, err), feed)
		}
	}
}

// waiting returns the context for one wait for the log.
func (g *gateway) waiting(c *call) (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.r.Context(), g.o.Timeout)
}

// admit waits until a request holds n of a limit. It returns false if there is no room in time.
func (g *gateway) admit(c *call, hold *share.Hold, n int64) bool {
	if hold.TryGrow(n) {
		return true
	}
	ctx, cancel := g.waiting(c)
	defer cancel()
	return hold.Grow(ctx, n) == nil
}
