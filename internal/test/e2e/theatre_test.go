package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// theatre is a log whose seats examples/seats sells in Go, and a second seller through a gateway.
type theatre struct {
	*testing.T
	ctx     context.Context
	dir     string
	log     *devServer
	gateway *instance
	service *instance
	relay   string // the second seller's way to the gateway
	meddle  atomic.Pointer[meddling]

	acknowledged map[string]sale
}

// meddling takes over the second seller's next request with a method and path.
type meddling struct {
	request string
	answer  meddler
}

// meddler returns the answer to a request. forward gives the request to the gateway.
type meddler func(forward func() httpAnswer) httpAnswer

const appendRequest = "POST /v1/partitions/0/transactions"

// sale is the transaction that has sold a seat.
type sale struct{ id, customer int64 }

// goCustomer tells the Go service's sales from the others. A float can't hold it.
const goCustomer = 1<<53 + 3

// newTheatre starts the log.
func newTheatre(t *testing.T) *theatre {
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience())
	t.Cleanup(cancel)
	return &theatre{T: t, ctx: ctx, dir: t.TempDir(), log: newServer(t, 2), acknowledged: map[string]sale{}}
}

// startGateway starts the gateway, and the relay in front of it.
func (th *theatre) startGateway(flags ...string) {
	address := dbtest.FreeAddress(th)
	argv := []string{th.log.binary, "gateway", "--log", th.log.url(), "--http-listen", address, "--timeout", "1m"}
	th.gateway = &instance{t: th, name: "gateway", url: "http://" + address, argv: append(argv, flags...)}
	th.gateway.launch()
	th.awaitHTTP(th.gateway)
	relay := httptest.NewServer(http.HandlerFunc(th.pass))
	th.Cleanup(relay.Close)
	th.relay = relay.URL
}

// startGo starts examples/seats.
func (th *theatre) startGo() {
	address := dbtest.FreeAddress(th)
	argv := []string{command(th, "./examples/seats"), "--log", th.log.url(), "--db", "sqlite://" + filepath.Join(th.dir, "seats.db"), "--listen", address}
	th.service = &instance{t: th, name: "seats", url: "http://" + address, argv: argv}
	th.service.launch()
	th.awaitHTTP(th.service)
}

func (th *theatre) awaitHTTP(i *instance) {
	eventually(th, i.name+" answers", func() bool { return callHTTP(th.ctx, "GET", i.url+"/none", "", "").status != 0 })
}

// pass gives a request of the second seller to the gateway.
func (th *theatre) pass(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the gateway refuses half of a body
	forward := func() httpAnswer { return callHTTP(th.ctx, r.Method, th.gateway.url+r.RequestURI, "", string(body)) }
	var a httpAnswer
	if m := th.meddle.Load(); m != nil && m.request == r.Method+" "+r.URL.Path && th.meddle.CompareAndSwap(m, nil) {
		a = m.answer(forward)
	} else {
		a = forward()
	}
	if a.status == 0 {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(a.status)
	_, _ = io.WriteString(w, a.text)
}

// askGo returns the final answer of the Go service.
func (th *theatre) askGo(seat string) httpAnswer {
	body, _ := json.Marshal(map[string]any{"Seat": seat, "Customer": goCustomer})
	return final(th.ctx, th, []*instance{th.service}, "POST", "/bookings", fmt.Sprintf("%x", seat), string(body))
}

// soldByGo returns the sale of an answer, or nil if the seat is taken.
func (th *theatre) soldByGo(a httpAnswer) *sale {
	if a.status == http.StatusConflict {
		return nil
	}
	require.Equal(th, http.StatusOK, a.status, a.text)
	var at place
	require.NoError(th, json.Unmarshal([]byte(a.text), &at))
	return &sale{int64(at.ID), goCustomer}
}

func (th *theatre) note(seat string, answers ...*sale) {
	for _, s := range answers {
		if s != nil {
			require.NotContains(th, th.acknowledged, seat, "both sellers have sold it")
			th.acknowledged[seat] = *s
		}
	}
}

// mishaps makes each thing happen once that the second seller must cope with, at the seats M1 to M5.
// sell gives that seller a customer, and returns nil if the seat is taken.
func (th *theatre) mishaps(sell func(seat string) *sale) {
	// The Go service is faster, between the decision and the append.
	faster := make(chan httpAnswer, 2)
	th.meddle.Store(&meddling{appendRequest, func(forward func() httpAnswer) httpAnswer {
		faster <- th.askGo("M1")
		a := forward()
		faster <- a
		return a
	}})
	require.Nil(th, sell("M1"))
	th.note("M1", th.soldByGo(<-faster))
	require.Contains(th, (<-faster).text, "lock-conflict")

	for i, mishap := range []struct {
		name      string
		committed bool
		answer    httpAnswer
	}{
		{"answer is lost", true, httpAnswer{}},
		{"unknown, and committed", true, httpAnswer{status: 504}},
		{"unknown, and lost", false, httpAnswer{status: 504}},
		{"stale", false, httpAnswer{status: 409, text: `{"code":"stale","transaction_id":0}`}},
	} {
		th.meddle.Store(&meddling{appendRequest, func(forward func() httpAnswer) httpAnswer {
			if mishap.committed {
				forward()
			}
			return mishap.answer
		}})
		seat := fmt.Sprint("M", i+2)
		sold := sell(seat)
		require.NotNil(th, sold, mishap.name)
		require.Nil(th, th.meddle.Load(), mishap.name)
		th.note(seat, sold, th.soldByGo(th.askGo(seat)))
	}
}

// seatsIn returns the customer of each seat in a table.
func (th *theatre) seatsIn(file, table string) map[string]int64 {
	db, err := sqlite.OpenDB(filepath.Join(th.dir, file))
	require.NoError(th, err)
	defer db.Close()
	rows, err := db.QueryContext(th.ctx, "SELECT seat, customer FROM "+table)
	require.NoError(th, err)
	defer rows.Close()
	all := map[string]int64{}
	for rows.Next() {
		var seat string
		var customer int64
		require.NoError(th, rows.Scan(&seat, &customer))
		all[seat] = customer
	}
	require.NoError(th, rows.Err())
	return all
}

// judge holds the answers and the Go service's table against the log. other is the second seller's customer.
// It returns the customer of each seat.
func (th *theatre) judge(seats int, other int64) map[string]int64 {
	logs := th.log.logs()
	require.Empty(th, logs[1])
	sales, customers, won := map[string]sale{}, map[string]int64{}, map[int64]int{}
	for _, e := range logs[0] {
		if e.Header != waltz.NewKind[any]("booked").Header {
			continue
		}
		var b struct {
			Seat     string
			Customer int64
		}
		require.NoError(th, json.Unmarshal(e.Data, &b))
		require.NotContains(th, sales, b.Seat, "sold twice")
		sales[b.Seat], customers[b.Seat] = sale{int64(e.ID), b.Customer}, b.Customer
		won[b.Customer]++
	}
	require.Len(th, sales, seats)
	for seat, s := range th.acknowledged {
		require.Equal(th, s, sales[seat], seat)
	}
	th.Logf("Go has sold %d seats, and the other %d; %d sales were never acknowledged", won[goCustomer], won[other], seats-len(th.acknowledged))
	require.Positive(th, won[goCustomer])
	require.Positive(th, won[other])
	th.awaitSeats("seats.db", "seats", customers)
	return customers
}

// awaitSeats waits until a table has these customers. A dead letter would be missing forever.
func (th *theatre) awaitSeats(file, table string, customers map[string]int64) {
	for !maps.Equal(customers, th.seatsIn(file, table)) {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-th.ctx.Done():
			require.Equal(th, customers, th.seatsIn(file, table))
		}
	}
}
