package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// shopRun is a load on both services of examples/shop.
type shopRun struct {
	testing.TB
	ctx               context.Context
	orders, warehouse []*instance
	piecesMax         int

	mu        sync.Mutex
	committed map[place]shopRequest // by the answer
	declined  int
}

// place is where a transaction is in the log. The services answer with it.
type place struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`
}

type shopRequest struct{ key, path, body string }

// A shop has few items, and customers want more than the suppliers deliver. So most decisions are
// about the last pieces.
const shopItems = 4

// example returns an instance of a program in the folder examples. It is not started yet.
func example(t testing.TB, name string, args ...string) *instance {
	addr := dbtest.FreeAddress(t)
	return &instance{t: t, name: name, url: "http://" + addr, argv: append([]string{command(t, "./examples/"+name), "-listen", addr}, args...)}
}

// twoOf starts two instances of an example.
func twoOf(t testing.TB, name string, args ...string) []*instance {
	all := []*instance{example(t, name, args...), example(t, name, args...)}
	for _, i := range all {
		i.launch()
	}
	return all
}

// terminate stops instances in order.
func terminate(t testing.TB, all ...*instance) {
	http.DefaultClient.CloseIdleConnections()
	for _, i := range all {
		require.NoError(t, i.process.Signal(syscall.SIGTERM))
	}
	for _, i := range all {
		i.process.wait(t)
	}
}

// send sends a request until there is a final answer. It returns false if it was declined.
func (r *shopRun) send(req shopRequest) (at place, committed bool) {
	to := r.warehouse
	if req.path == "/orders" {
		to = r.orders
	}
	got := final(r.ctx, r, to, "POST", req.path, req.key, req.body)
	if got.status == http.StatusConflict {
		return at, false
	}
	require.Equal(r, http.StatusOK, got.status, got.text)
	require.NoError(r, json.Unmarshal([]byte(got.text), &at))
	return at, true
}

func (r *shopRun) request(n int64) {
	path, order := []string{"/deliveries", "/deliveries", "/moves", "/orders", "/orders", "/orders", "/orders", "/orders"}[rand.IntN(8)], ""
	if path == "/orders" {
		order = fmt.Sprintf(`"Order":%d,`, n)
	}
	req := shopRequest{fmt.Sprint(n), path, fmt.Sprintf(`{"Item":%d,%s"Pieces":%d}`, 1+rand.IntN(shopItems), order, 1+rand.IntN(r.piecesMax))}
	at, committed := r.send(req)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !committed {
		r.declined++
		return
	}
	require.NotContains(r, r.committed, at, "two requests have the same transaction")
	r.committed[at] = req
}

// get asks an instance. The answer has everything that was committed before.
func (r *shopRun) get(i *instance, value any, path string, args ...any) {
	got := final(r.ctx, r, []*instance{i}, "GET", fmt.Sprintf(path, args...), "", "")
	require.Equal(r, http.StatusOK, got.status, got.text)
	require.NoError(r, json.Unmarshal([]byte(got.text), value))
}

// checkStock checks that the log has the requests that were answered, and no others, and that each instance agrees with it.
func (r *shopRun) checkStock(b *shopBooks) {
	b.read()
	require.Equal(r, r.committed, b.requests)
	for item, want := range b.shelves {
		for _, i := range r.orders {
			var got struct{ Left int64 }
			r.get(i, &got, "/items/%d", item)
			require.Equal(r, want.Left, got.Left, "item %d of the orders service", item)
		}
		for _, i := range r.warehouse {
			var shelf shopShelf
			r.get(i, &shelf, "/items/%d", item)
			require.Equal(r, *want, shelf, "item %d of the warehouse", item)
		}
	}
}

// TestShop runs the two services of examples/shop, one on PostgreSQL and one on MariaDB, while
// services and the log are killed. Both decide on the same few items. Nothing may be sold twice, each
// request is done once, and both databases agree with the log. TestShopPayments judges the reactions.
func TestShop(t *testing.T) {
	testrun.Long(t)
	requests, name := sized(600, 2000, 100_000, "requests")
	t.Run(name, func(t *testing.T) {
		log := newServer(t, 2)
		ctx, cancel := context.WithTimeout(t.Context(), 5*patience()) // for all requests, and their repeats
		defer cancel()
		r := &shopRun{TB: t, ctx: ctx, piecesMax: 4, committed: map[place]shopRequest{}}
		provider := startProvider(t, "-fail", "0")
		r.orders = twoOf(t, "shop/orders", "-log", log.url(), "-db", servers.PostgreSQL(t).NewDatabase(t), "-provider", provider.url, "-hold", "1000h")
		r.warehouse = twoOf(t, "shop/warehouse", "-log", log.url(), "-db", servers.MariaDB(t).NewDatabase(t))
		defer http.DefaultClient.CloseIdleConnections()

		var done atomic.Int64
		var callers sync.WaitGroup
		for range 16 {
			callers.Go(func() {
				for n := done.Add(1); n <= int64(requests); n = done.Add(1) {
					r.request(n)
				}
			})
		}
		for kills, victims := range [][]*instance{r.orders, r.warehouse, nil, {r.orders[0], r.warehouse[0]}} {
			eventually(t, "more requests", func() bool { return done.Load() > int64((kills+1)*requests/6) })
			for _, i := range victims {
				i.process.kill()
			}
			if victims == nil {
				log.kill()
				log.start()
			}
			for _, i := range victims {
				i.launch()
			}
		}
		callers.Wait()
		t.Logf("%d committed, %d declined", len(r.committed), r.declined)
		require.NotEmpty(t, r.committed)
		require.NotZero(t, r.declined)
		var repeats errgroup.Group
		repeats.SetLimit(16)
		for at, req := range r.committed {
			repeats.Go(func() error {
				if again, committed := r.send(req); !committed || again != at {
					return fmt.Errorf("%v was at %v, and its repeat at %v", req, at, again)
				}
				return nil
			})
		}
		require.NoError(t, repeats.Wait())
		r.checkStock(newShopBooks(t, log.url()))
		terminate(t, append(r.orders, r.warehouse...)...)
	})
}
