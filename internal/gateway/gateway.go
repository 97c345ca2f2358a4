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
// Memory is bounded (I9): bodies share a budget in bytes, and pages and feeds have a size and a number.
package gateway

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/notation"
	"github.com/waltz-log/waltz/waltz"
)

// The defaults of [Options].
const (
	TimeoutDefault         = 10 * time.Second
	TransferTimeoutDefault = 30 * time.Second
	HeartbeatDefault       = 15 * time.Second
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
	// FeedsMax is the number of feeds that may be open at once. Default: [FeedsDefault].
	FeedsMax int
	// Kinds names headers that a program has chosen itself. The log keeps no names for those. In
	// requests and answers, such a name stands for its header. Default: none.
	Kinds KindNames
	// Stop ends all feeds when it is closed, so that a server can shut down. Other requests go on.
	// Default: a feed ends only with its request.
	Stop <-chan struct{}
}

const (
	bodiesBytesMax = 256 << 20 // of all appends that are being served
	pagesMax       = 32        // that are being read or sent
)

type gateway struct {
	o       Options
	client  *waltz.Client
	names   *notation.Names
	bodies  *semaphore.Weighted
	pages   *semaphore.Weighted
	feeds   *semaphore.Weighted
	buffers sync.Pool // of *[]byte
	openAPI func() ([]byte, error)
}

// New returns the handler of all paths below /v1/.
func New(client *waltz.Client, o Options) http.Handler {
	o.Timeout = cmp.Or(o.Timeout, TimeoutDefault)
	o.TransferTimeout = cmp.Or(o.TransferTimeout, TransferTimeoutDefault)
	o.Heartbeat = cmp.Or(o.Heartbeat, HeartbeatDefault)
	o.FeedsMax = cmp.Or(o.FeedsMax, FeedsDefault)
	g := &gateway{
		o: o, client: client, names: notation.NewNames(client), openAPI: sync.OnceValues(openAPIJSON),
		bodies: semaphore.NewWeighted(bodiesBytesMax), pages: semaphore.NewWeighted(pagesMax), feeds: semaphore.NewWeighted(int64(o.FeedsMax)),
	}
	mux, methods := http.NewServeMux(), map[string][]string{}
	for _, r := range g.routes() {
		mux.HandleFunc(r.method+" "+r.path, g.handler(r))
		methods[r.path] = append(methods[r.path], r.method)
	}
	for path, allowed := range methods {
		allow := strings.Join(append(allowed, http.MethodHead), ", ")
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", allow)
			problem.New(http.StatusMethodNotAllowed, "method-not-allowed", "this path takes %s, and not %.20s", allow, r.Method).Write(w)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		notFound("there is no path %.100q: /v1/openapi.json lists all", r.URL.Path).Write(w)
	})
	return mux
}

// route is one operation of the OpenAPI document.
type route struct {
	method, path string
	parameters   []string          // of the query
	serve        func(*call) error // it returns an error only if it has written nothing
}

func (g *gateway) routes() []route {
	const partition = "/v1/partitions/{partition}"
	return []route{
		{http.MethodGet, "/v1/openapi.json", nil, g.describeAPI},
		{http.MethodGet, "/v1/log", nil, g.describeLog},
		{http.MethodGet, "/v1/kinds", nil, g.kinds},
		{http.MethodGet, "/v1/partition-of", []string{"key"}, g.partitionOf},
		{http.MethodGet, "/v1/partitions", nil, g.highWaterMarks},
		{http.MethodGet, partition, nil, g.highWaterMark},
		{http.MethodGet, partition + "/transactions", []string{"from", "to", "since", "until", "order", "limit", "kind", "key", "lock", "data"}, g.page},
		{http.MethodPost, partition + "/transactions", nil, g.append},
		{http.MethodGet, partition + "/transactions/{id}", []string{"data"}, g.transaction},
		{http.MethodGet, partition + "/feed", []string{"from", "stamp", "kind", "key", "lock", "data"}, g.follow},
	}
}

func (g *gateway) handler(r route) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		c := &call{w: w, r: request, transferTimeout: g.o.TransferTimeout}
		err := c.parse(r.parameters, g.client.Partitions())
		if err == nil {
			err = r.serve(c)
		}
		if err != nil {
			c.fail(problemOf(err))
		}
	}
}

// waiting returns the context for one wait for the log.
func (g *gateway) waiting(c *call) (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.r.Context(), g.o.Timeout)
}

// admit waits for a share of a limit. It returns false if there is none in time.
func (g *gateway) admit(c *call, limit *semaphore.Weighted, share int64) bool {
	if limit.TryAcquire(share) {
		return true
	}
	ctx, cancel := g.waiting(c)
	defer cancel()
	return limit.Acquire(ctx, share) == nil
}

// buffer returns empty memory for a body or an answer. Put it back into g.buffers.
func (g *gateway) buffer() *[]byte {
	if b, ok := g.buffers.Get().(*[]byte); ok {
		*b = (*b)[:0]
		return b
	}
	return new([]byte)
}
