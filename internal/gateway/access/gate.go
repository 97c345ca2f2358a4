package access

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/rpc/policy"
)

// answerMax is the time for an answer whose handler sets no deadline: a refusal, or a page.
const answerMax = time.Minute

// securityHeaders are on every answer. A page may replace the content security policy by its own.
var securityHeaders = map[string]string{
	"Content-Security-Policy":      "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
	"X-Content-Type-Options":       "nosniff",
	"X-Frame-Options":              "DENY",
	"Referrer-Policy":              "no-referrer",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Cache-Control":                "no-store",
}

// gate checks requests.
type gate struct {
	policy   *policy.File // nil if nobody is asked for credentials
	routes   *routes
	warnings *warnings
	// Callers with a role have a table of their own, so that strangers can't fill it.
	known, strangers *limits

	requests *prometheus.CounterVec
	open     prometheus.Gauge
	denials  atomic.Uint64

	mu      sync.Mutex // guards streams
	streams map[*stream]struct{}
}

// stream is a request that lasts, and ends when its caller loses the role.
type stream struct {
	caller policy.Caller
	needs  []policy.Need
	end    context.CancelCauseFunc
}

func newGate(o Options) (_ *gate, err error) {
	g := &gate{
		routes: newRoutes(), warnings: newWarnings(o.Logger), known: newLimits(o.Rate), strangers: newLimits(o.Rate),
		streams: map[*stream]struct{}{},
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waltz_http_requests_total", Help: "Requests to --http-listen that have ended, by method and status.",
		}, []string{"method", "code"}),
		open: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "waltz_http_requests_open", Help: "Requests to --http-listen that are under way, feeds included.",
		}),
	}
	if o.Policy != "" {
		g.policy, err = policy.Load(o.Policy, o.Logger.With("for", "HTTP"))
	}
	return g, err
}

func (g *gate) wrap(next http.Handler) http.Handler {
	return promhttp.InstrumentHandlerInFlight(g.open, promhttp.InstrumentHandlerCounter(g.requests,
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for name, value := range securityHeaders {
				w.Header().Set(name, value)
			}
			if refusal := g.pass(w, r, next); refusal != nil {
				limitTime(w)
				refusal.Write(w)
			}
		})))
}

// limitTime keeps a slow caller from holding a connection. A body that nobody has read counts, too.
func limitTime(w http.ResponseWriter) {
	c, end := http.NewResponseController(w), time.Now().Add(answerMax)
	_, _ = c.SetReadDeadline(end), c.SetWriteDeadline(end) // they fail only if the caller has gone
}

// pass gives a request to next, or returns why not.
func (g *gate) pass(w http.ResponseWriter, r *http.Request, next http.Handler) *problem.Problem {
	if refusal := checkForeign(r, g.policy == nil); refusal != nil {
		g.warnings.refused(r, "", refusal)
		return refusal
	}
	c, refusal := g.admit(w.Header(), r)
	if refusal != nil {
		return refusal
	}
	if g.policy != nil {
		rule, needs, refusal := g.routes.find(w.Header(), r)
		if refusal != nil {
			return refusal
		}
		if rule.stream {
			ctx, end := context.WithCancelCause(r.Context())
			defer end(nil)
			defer g.watch(&stream{c, needs, end})() // before the check, or a change between the two would be missed
			r = r.WithContext(ctx)
		}
		if refusal := g.check(c, needs); refusal != nil {
			g.warnings.refused(r, c.String(), refusal)
			return refusal
		}
	}
	if refusal := checkContentType(r); refusal != nil {
		return refusal
	}
	if !strings.HasPrefix(r.URL.Path, "/v1/") {
		limitTime(w)
	} else if r.ContentLength != 0 { // for a body that the handler does not read
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(answerMax))
	}
	next.ServeHTTP(w, r)
	return nil
}

// check refuses a caller that lacks a role.
func (g *gate) check(c policy.Caller, needs []policy.Need) *problem.Problem {
	p := g.policy.Policy()
	for _, n := range needs {
		if err := p.Check(c, n); err != nil {
			g.denials.Add(1)
			return problem.New(http.StatusForbidden, "denied", "%v", err)
		}
	}
	return nil
}

// watch checks a stream after each change of the policy, until stop is called.
func (g *gate) watch(s *stream) (stop func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.streams[s] = struct{}{}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.streams, s)
	}
}

// checkStreams ends the streams that the policy no longer allows.
func (g *gate) checkStreams() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for s := range g.streams {
		if refusal := g.check(s.caller, s.needs); refusal != nil {
			s.end(refusal)
		}
	}
}
