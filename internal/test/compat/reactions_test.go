//go:build compat

package compat

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// provider is the payment provider that the shop's effect calls. The path of a call names the
// release and the order.
type provider struct {
	*httptest.Server

	mu   sync.Mutex
	keys map[string][]string // idempotency keys of the calls, by path
}

// newProvider returns a provider that fails the calls with some paths, and accepts all others.
func newProvider(t *testing.T, failures map[string]int) *provider {
	p := &provider{keys: map[string][]string{}}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.keys[r.URL.Path] = append(p.keys[r.URL.Path], r.Header.Get("Idempotency-Key"))
		if status, fails := failures[r.URL.Path]; fails {
			w.WriteHeader(status)
		}
	}))
	t.Cleanup(p.Close)
	return p
}

func callPath(r *release, order string) string { return path.Join("/", r.name, order) }

// keysOf returns the distinct idempotency keys that a release has sent for an order.
func (p *provider) keysOf(r *release, order string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return without(p.keys[callPath(r, order)], nil)
}

// A release is killed with open timers, an effect that it retries, and one that is a dead letter.
// The checkout ends each of these tasks once, and repeats none that the release has ended.
func TestReactions(t *testing.T) {
	eachDatabase(t, checkReactions, func(t *testing.T, old, now *release, newDB func() string) {
		const orders = "SELECT id, charges, expiries FROM orders"
		dir, db := t.TempDir(), newDB()
		p := newProvider(t, map[string]int{
			callPath(old, "pending"): http.StatusServiceUnavailable,
			callPath(old, "dead"):    http.StatusBadRequest,
		})
		server, log := startLog(t, old, dir)
		// The hold is the delay of the timers. A changed delay also applies to open ones.
		serve := func(r *release, db, hold string) *instance {
			return startService(t, r.application(t, "shop"), "-provider", p.URL+"/"+r.name, "-hold", hold, log, db)
		}

		shop := serve(old, db, "1ms")
		shop.post(http.StatusOK, "/orders", "", `{"Order":"done"}`)
		awaitRows(t, shop.daemon, db, orders, "done|1|1")
		shop.stop(t)

		shop = serve(old, db, "1h")
		shop.post(http.StatusOK, "/orders", "", `{"Order":"pending"}`)
		cause := position(t, shop.post(http.StatusOK, "/orders", "", `{"Order":"dead"}`))
		shop.until(t, func(context.Context) error {
			tasks := deadTasks(t, old, db)
			if len(p.keysOf(old, "pending")) == 0 || len(tasks) == 0 || tasks[0].Error == "" {
				return errors.New("the effects have not failed yet")
			}
			return nil
		})
		shop.Kill()
		server.stop(t)

		_, log = startLog(t, now, dir)
		shop = serve(now, db, "1h")
		awaitRows(t, shop.daemon, db, orders, "dead|0|0", "done|1|1", "pending|1|0")
		tasks := deadTasks(t, now, db)
		require.Len(t, tasks, 1)
		require.Equal(t, "charge", tasks[0].Reaction)
		require.Equal(t, cause.ID, tasks[0].Cause)
		require.Contains(t, tasks[0].Error, "the card is unknown")
		require.Empty(t, p.keysOf(now, "dead"), "a dead letter waits for an operator")
		run(t, now.waltz(t), "reaction", "retry", "--db", db, "--log", log, "--all", "--wait", "2m")
		awaitRows(t, shop.daemon, db, orders, "dead|1|0", "done|1|1", "pending|1|0")
		shop.stop(t)

		shop = serve(now, db, "1ms")
		awaitRows(t, shop.daemon, db, orders, "dead|1|1", "done|1|1", "pending|1|1")
		shop.stop(t)

		// An instance with an empty database learns from the log alone which tasks have ended.
		rebuilt := newDB()
		shop = serve(now, rebuilt, "1ms")
		shop.post(http.StatusOK, "/orders", "", `{"Order":"last"}`)
		awaitRows(t, shop.daemon, rebuilt, orders, "dead|1|1", "done|1|1", "last|1|1", "pending|1|1")
		shop.stop(t)
		history := run(t, now.waltz(t), "log", "read", "--log", log, "--partition", "0")
		require.Equal(t, 4, strings.Count(history, " expired "), history)
		require.Equal(t, 4, strings.Count(history, " charged "), history)

		require.Empty(t, p.keysOf(now, "done"))
		for _, order := range []string{"pending", "dead"} {
			require.Len(t, p.keysOf(old, order), 1)
			require.Equal(t, p.keysOf(old, order), p.keysOf(now, order), "the key of order %s", order)
		}
		all := slices.Concat(p.keysOf(old, "done"), p.keysOf(now, "pending"), p.keysOf(now, "dead"), p.keysOf(now, "last"))
		require.Len(t, without(all, []string{""}), 4, "each order has its own key")
	})
}

type deadTask struct {
	Reaction string
	Cause    int `json:"transaction_id"`
	Error    string
}

// deadTasks returns the dead letters of reactions, as a release lists them.
func deadTasks(t *testing.T, r *release, db string) []deadTask {
	listed := run(t, r.waltz(t), "reaction", "list", "--db", db, "-o", "json")
	return decode[struct{ Tasks []deadTask }](t, listed).Tasks
}
