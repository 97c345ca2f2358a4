// Package guard applies a policy to a gRPC server, and logs its administrative calls.
//
// A table says which roles each method needs. A call is checked before its handler sees the
// request. A stream is checked again when the policy changes, and ends if a role is gone.
//
// The append stream of clients is different. Clients open a stream that has ended again and
// again, and can't know what became of the transactions that were on it. So it stays open, and its
// handler refuses each transaction for which the role is missing.
package guard

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/gauges"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/rpc/secure"
)

// Guard checks the calls of one process. Use [New] to make one. All methods may be called
// concurrently.
type Guard struct {
	file    *policy.File // nil if everybody may do everything
	rules   map[string]rule
	log     *slog.Logger
	denials atomic.Uint64

	mu      sync.Mutex // guards the rest
	streams map[*stream]struct{}
	told    map[string]struct{} // the denials that were logged since toldAt
	toldAt  time.Time
}

// New returns a guard with the policy in a file. If file is empty, the guard allows everything, and
// only logs.
func New(file string, log *slog.Logger) (*Guard, error) {
	g := &Guard{rules: rules(), log: log, streams: map[*stream]struct{}{}, told: map[string]struct{}{}}
	if file == "" {
		return g, nil
	}
	var err error
	if g.file, err = policy.Load(file, log); err != nil {
		return nil, err
	}
	return g, nil
}

// Follow applies the changes of the policy's file until stop is called. A process calls it once,
// when it begins to serve other processes.
func (g *Guard) Follow() (stop func()) {
	if g.file == nil {
		return func() {}
	}
	return parallel.Start(context.Background(), func(ctx context.Context) { g.file.Follow(ctx, g.checkStreams) })
}

// ServerOptions returns the options that put the guard in front of all services of a server.
func (g *Guard) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(g.unary), grpc.ChainStreamInterceptor(g.stream)}
}

// Collectors returns the metrics of the policy. There are none without one.
func (g *Guard) Collectors() []prometheus.Collector {
	if g.file == nil {
		return nil
	}
	return PolicyCollectors(g.file, &g.denials)
}

// PolicyCollectors returns the metrics of a policy, and of the calls that it has denied.
func PolicyCollectors(file *policy.File, denials *atomic.Uint64) []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "waltz_policy_denied_total", Help: "Calls, and groups of transactions, that were denied for a missing role.",
		}, func() float64 { return float64(denials.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "waltz_policy_file_broken", Help: "1 if the file of --policy can't be used, so that an older policy counts, 0 if not.",
		}, func() float64 { return gauges.OneIf(file.Broken()) }),
	}
}

func (g *Guard) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	r := g.rules[info.FullMethod]
	if g.file == nil && r.audit == notLogged {
		return handle(ctx, request)
	}
	c := g.newCall(ctx, info.FullMethod, r)
	if g.file != nil {
		_ = grpc.SetHeader(ctx, secure.PolicyHeader(g.file.Broken())) // fails only if the caller has gone
	}
	if err := c.admit(r.need(request)); err != nil {
		return nil, err
	}
	c.begin(ctx, request)
	answer, err := handle(ctx, request)
	c.end(ctx, err)
	return answer, err
}

// checkStreams ends the streams that the policy no longer allows.
func (g *Guard) checkStreams() {
	g.mu.Lock()
	open := slices.Collect(maps.Keys(g.streams))
	g.mu.Unlock()
	for _, s := range open {
		_ = s.check() // the stream returns the error
	}
}

const (
	// toldEvery is how often the same denial is logged, and toldMax how many different ones in
	// that time.
	toldEvery = time.Minute
	toldMax   = 100
)

// denied counts a denial, and logs it unless it was logged lately.
func (g *Guard) denied(c *Call, why error) {
	g.denials.Add(1)
	key := c.caller.String() + c.method
	g.mu.Lock()
	if time.Since(g.toldAt) >= toldEvery {
		clear(g.told)
		g.toldAt = time.Now()
	}
	_, told := g.told[key]
	if told = told || len(g.told) >= toldMax; !told {
		g.told[key] = struct{}{}
	}
	g.mu.Unlock()
	if !told || c.rule.audit == changes {
		g.log.Warn("call was denied", append(c.attributes(), "error", why)...)
	}
}
