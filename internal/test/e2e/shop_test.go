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

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/torture/history"
	"github.com/waltz-log/waltz/waltz"
)

// shopRun is a load on both services of examples/shop.
type shopRun struct {
	testing.TB
	ctx               context.Context
	orders, warehouse []*instance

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

// instances returns two instances of a service, which share a database.
func (r *shopRun) instances(service, log, db string) (all []*instance) {
	for range 2 {
		addr := dbtest.FreeAddress(r)
		all = append(all, &instance{t: r, name: service, url: "http://" + addr, argv: []string{
			command(r, "./examples/shop/"+service), "-log", log, "-db", db, "-listen", addr,
		}})
	}
	return all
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
	path := []string{"/deliveries", "/deliveries", "/moves", "/orders", "/orders", "/orders", "/orders", "/orders"}[rand.IntN(8)]
	req := shopRequest{fmt.Sprint(n), path, fmt.Sprintf(`{"Item":%d,"Pieces":%d}`, 1+rand.IntN(shopItems), 1+rand.IntN(4))}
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

// replay checks that the log has the transactions that were answered, and no others. It returns how
// many pieces of each item were delivered, ordered and moved. At no time were there less than none.
func (r *shopRun) replay(logs map[waltz.Partition][]history.Entry) map[int64]shopShelf {
	items, count := map[int64]shopShelf{}, 0
	for p, log := range logs {
		for _, e := range log {
			req := r.committed[place{p, e.ID}]
			require.Equal(r, req.body, string(e.Data), "transaction %d of partition %d", e.ID, p)
			service := "warehouse"
			if req.path == "/orders" {
				service = "orders"
			}
			require.Equal(r, service+" POST "+req.path+":"+req.key, e.Key)
			var moved struct{ Item, Pieces int64 }
			require.NoError(r, json.Unmarshal(e.Data, &moved))
			s := items[moved.Item]
			switch req.path {
			case "/deliveries":
				s.Delivered += moved.Pieces
			case "/orders":
				s.Ordered += moved.Pieces
			case "/moves":
				s.Moved += moved.Pieces
			}
			s.Left = s.Delivered - s.Ordered - s.Moved
			require.GreaterOrEqual(r, s.Left, int64(0), "item %d was sold twice by transaction %d of partition %d", moved.Item, e.ID, p)
			items[moved.Item] = s
			count++
		}
	}
	require.Len(r, r.committed, count)
	return items
}

// shopShelf is what the warehouse tells about an item.
type shopShelf struct{ Left, Delivered, Ordered, Moved int64 }

// get asks an instance for an item. The answer has everything that was committed before.
func (r *shopRun) get(i *instance, item int64, value any) {
	got := callHTTP(r.ctx, "GET", fmt.Sprintf("%s/items/%d", i.url, item), "", "")
	require.Equal(r, http.StatusOK, got.status, got.text)
	require.NoError(r, json.Unmarshal([]byte(got.text), value))
}

// TestShop runs the two services of examples/shop, one on PostgreSQL and one on MariaDB, while
// services and the log are killed. Both decide on the same few items. Nothing may be sold twice, each
// request is done once, and both databases agree with the log.
func TestShop(t *testing.T) {
	requests, name := sized(600, 2000, 100_000, "requests")
	t.Run(name, func(t *testing.T) {
		log := newServer(t, 2)
		ctx, cancel := context.WithTimeout(t.Context(), 5*patience()) // for all requests, and their repeats
		defer cancel()
		r := &shopRun{TB: t, ctx: ctx, committed: map[place]shopRequest{}}
		r.orders = r.instances("orders", log.url(), servers.PostgreSQL(t).NewDatabase(t))
		r.warehouse = r.instances("warehouse", log.url(), servers.MariaDB(t).NewDatabase(t))
		all := append(r.orders[:2:2], r.warehouse...)
		for _, i := range all {
			i.launch()
		}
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
		for at, req := range r.committed {
			again, committed := r.send(req)
			require.True(t, committed)
			require.Equal(t, at, again)
		}

		for item, want := range r.replay(log.logs()) {
			for _, i := range r.orders {
				var got struct{ Left int64 }
				r.get(i, item, &got)
				require.Equal(t, want.Left, got.Left, "item %d in PostgreSQL", item)
			}
			for _, i := range r.warehouse {
				var shelf shopShelf
				r.get(i, item, &shelf)
				require.Equal(t, want, shelf, "item %d in MariaDB", item)
			}
		}
		http.DefaultClient.CloseIdleConnections()
		for _, i := range all {
			require.NoError(t, i.process.Signal(syscall.SIGTERM))
			i.process.wait(t)
		}
	})
}
