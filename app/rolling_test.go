package app

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// balancer is that of the manual. It learns of a stop only from /readyz, which it checks each second.
type balancer struct {
	mu    sync.Mutex
	ready []*instance
	turn  int
}

// add returns when an instance gets requests.
func (b *balancer) add(t *testing.T, in *instance) *instance {
	var admitted atomic.Bool
	t.Cleanup(parallel.Start(t.Context(), every(time.Second, func() {
		ready := in.Alive() && strings.HasPrefix(call("GET", in.url+"/readyz", ""), "200")

		b.mu.Lock()
		defer b.mu.Unlock()
		b.ready = slices.DeleteFunc(b.ready, func(other *instance) bool { return other == in })
		if ready {
			b.ready = append(b.ready, in)
			admitted.Store(true)
		}
	})))

	require.Eventually(t, admitted.Load, time.Minute, 10*time.Millisecond)
	return in
}

// route chooses an instance. Without one, the proxy answers 502.
func (b *balancer) route(r *httputil.ProxyRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.turn++; len(b.ready) > 0 {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(b.ready[b.turn%len(b.ready)].url, "://")
	}
}

func every(period time.Duration, do func()) func(context.Context) {
	return func(ctx context.Context) {
		for tick := time.Tick(period); ctx.Err() == nil; {
			select {
			case <-tick:
				do()
			case <-ctx.Done():
			}
		}
	}
}

func TestRollingDeploysFailNoRequest(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	address := dbtest.PostgreSQL(t).NewDatabase(t)
	var b balancer
	start := func() *instance { return b.add(t, launch(t, "--log", address, "--db", address)) }
	fleet := []*instance{start(), start()}

	// The proxy keeps its connections alive. It can't retry, because it can't read a body again.
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: b.route, Transport: &http.Transport{MaxIdleConnsPerHost: 8}})
	defer proxy.Close()
	var sent atomic.Int64
	caller := every(20*time.Millisecond, func() {
		assert.Regexp(t, "^200", call("POST", proxy.URL+"/notes", fmt.Sprintf(`{"ID":%d}`, sent.Add(1))))
	})
	stopCallers := parallel.Start(t.Context(), caller, caller, caller, caller)
	defer stopCallers()

	deploys := testrun.Size(2, 20, 100)
	for range deploys {
		for i, old := range fleet {
			fleet[i] = start()
			old.stop(syscall.SIGTERM)
		}
	}

	require.Greater(t, sent.Load(), int64(10*deploys))
	t.Logf("%d requests during %d deploys", sent.Load(), deploys)
}
