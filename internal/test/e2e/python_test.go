package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// theatre is a log whose seats examples/seats sells in Go, and examples/python through a gateway.
type theatre struct {
	*testing.T
	ctx     context.Context
	dir     string
	log     *devServer
	gateway *instance
	service *instance
	python  *child
	relay   string // the Python seller's way to the gateway
	// meddle may take over the next append of the Python seller. forward gives it to the gateway.
	meddle atomic.Pointer[func(w http.ResponseWriter, forward func() httpAnswer)]

	acknowledged map[string]sale
}

// sale is the transaction that has sold a seat.
type sale struct{ id, customer int64 }

// The customers tell the sellers apart. A float can't hold the Python seller's.
const goCustomer, pythonCustomer = 17, 1<<53 + 1

func newTheatre(t *testing.T) *theatre {
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience())
	t.Cleanup(cancel)
	th := &theatre{T: t, ctx: ctx, dir: t.TempDir(), log: newServer(t, 2), acknowledged: map[string]sale{}}
	gateway, service := dbtest.FreeAddress(t), dbtest.FreeAddress(t)
	th.gateway = &instance{t: t, name: "gateway", url: "http://" + gateway, argv: []string{
		th.log.binary, "gateway", "--log", th.log.url(), "--http-listen", gateway, "--timeout", "1m",
	}}
	source, err := os.ReadFile("../../../examples/seats/main.go")
	require.NoError(t, err)
	moved := strings.NewReplacer("file:///var/tmp/seats", th.log.url(), "/var/tmp", th.dir, "127.0.0.1:8080", service)
	require.NoError(t, os.WriteFile(th.dir+"/main.go", []byte(moved.Replace(string(source))), 0o600))
	require.NoError(t, build(th.dir+"/main.go", th.dir+"/seats", testrun.ProgramFlags()))
	th.service = &instance{t: t, name: "seats", url: "http://" + service, argv: []string{th.dir + "/seats"}}
	relay := httptest.NewServer(http.HandlerFunc(th.pass))
	t.Cleanup(relay.Close)
	th.relay = relay.URL
	th.gateway.launch()
	th.service.launch()
	for _, i := range []*instance{th.gateway, th.service} {
		require.Equal(t, http.StatusNotFound, final(ctx, t, []*instance{i}, "GET", "/seats/none", "", "").status)
	}
	th.startPython()
	return th
}

// pass gives a request of the Python seller to the gateway.
func (th *theatre) pass(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the gateway refuses half of a body
	forward := func() httpAnswer { return callHTTP(th.ctx, r.Method, th.gateway.url+r.RequestURI, "", string(body)) }
	if r.Method == http.MethodPost {
		if meddle := th.meddle.Swap(nil); meddle != nil {
			(*meddle)(w, forward)
			return
		}
	}
	relayAnswer(w, forward())
}

func relayAnswer(w http.ResponseWriter, a httpAnswer) {
	if a.status == 0 {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(a.status)
	_, _ = io.WriteString(w, a.text)
}

func (th *theatre) startPython() {
	env := []string{"WALTZ_URL=" + th.relay, "PYTHONUTF8=1"}
	th.python = start(th.T, "seats.py", env, "python3", "../../../examples/python/seats.py", th.dir+"/python.db")
}

// askPython gives the Python seller a customer. The function waits for the answer, which is nil if the
// seat is taken.
func (th *theatre) askPython(seat string) (answer func() *sale) {
	before, _ := th.python.have()
	_, err := fmt.Fprintf(th.python.stdin, "%s %d\n", seat, pythonCustomer)
	require.NoError(th, err)
	return func() *sale {
		th.python.count(th, len(before)+1)
		lines, _ := th.python.have()
		var result struct {
			Seat, Declined string
			ID             int64 `json:"transaction_id"`
		}
		require.NoError(th, json.Unmarshal([]byte(lines[len(before)]), &result))
		require.Equal(th, seat, result.Seat)
		if result.Declined != "" {
			require.Contains(th, result.Declined, "has this seat")
			return nil
		}
		return &sale{result.ID, pythonCustomer}
	}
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

// mishaps makes each thing happen once that the Python seller must cope with.
func (th *theatre) mishaps() {
	// The Go service is faster, between the decision and the append.
	faster := make(chan httpAnswer, 2)
	th.meddle.Store(new(func(w http.ResponseWriter, forward func() httpAnswer) {
		faster <- th.askGo("conflict")
		a := forward()
		faster <- a
		relayAnswer(w, a)
	}))
	require.Nil(th, th.askPython("conflict")())
	th.note("conflict", th.soldByGo(<-faster))
	require.Contains(th, (<-faster).text, "lock-conflict")

	for seat, meddle := range map[string]func(http.ResponseWriter, func() httpAnswer){
		"answer is lost":         func(w http.ResponseWriter, forward func() httpAnswer) { forward(); relayAnswer(w, httpAnswer{}) },
		"unknown, and committed": func(w http.ResponseWriter, forward func() httpAnswer) { forward(); w.WriteHeader(504) },
		"unknown, and lost":      func(w http.ResponseWriter, _ func() httpAnswer) { w.WriteHeader(504) },
		"stale": func(w http.ResponseWriter, _ func() httpAnswer) {
			relayAnswer(w, httpAnswer{status: 409, text: `{"code":"stale","transaction_id":0}`})
		},
	} {
		th.meddle.Store(&meddle)
		sold := th.askPython(seat)()
		require.NotNil(th, sold, seat)
		th.note(seat, sold, th.soldByGo(th.askGo(seat)))
	}
}

// race lets both sellers try one seat at about the same time. In every sixth race, a process is killed meanwhile.
// usual is how long the Python seller needs for a sale.
func (th *theatre) race(n int, r *rand.Rand, usual time.Duration) {
	seat := fmt.Sprintf([]string{"A%d", "%d", "Łódź %d", "row:%d", `"%d"`, "😀<%d>"}[r.IntN(6)], n)
	moment := func() time.Duration { return time.Duration(r.Int64N(int64(usual) * 3 / 2)) }
	byPython, late := th.askPython(seat), time.After(moment())
	var byGo httpAnswer
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() {
		<-late
		byGo = th.askGo(seat)
	})
	if n%6 == 0 {
		<-time.After(moment())
		switch victim := []*instance{nil, th.service, nil, th.service, th.gateway}[n/6%5]; victim {
		case nil:
			th.python.kill()
			th.noteLastWords(seat)
			th.startPython()
			byPython = th.askPython(seat)
		default:
			victim.process.kill()
			victim.launch()
		}
	}
	sold := byPython()
	asking.Wait()
	th.note(seat, sold, th.soldByGo(byGo))
}

// noteLastWords notes a sale that the Python seller has acknowledged just before it was killed.
func (th *theatre) noteLastWords(seat string) {
	lines, _ := th.python.have()
	for _, line := range lines {
		var result struct {
			Seat string
			ID   *int64 `json:"transaction_id"`
		}
		if json.Unmarshal([]byte(line), &result) == nil && result.Seat == seat && result.ID != nil {
			th.note(seat, &sale{*result.ID, pythonCustomer})
		}
	}
}

// seatsIn returns the customer of each seat in a seller's database.
func (th *theatre) seatsIn(file string) map[string]int64 {
	db, err := sqlite.OpenDB(filepath.Join(th.dir, file))
	require.NoError(th, err)
	defer db.Close()
	rows, err := db.QueryContext(th.ctx, `SELECT seat, customer FROM seats`)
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

// judge holds the answers and both databases against the log.
func (th *theatre) judge(seats int) {
	logs := th.log.logs()
	require.Empty(th, logs[1])
	sales, customers, won := map[string]sale{}, map[string]int64{}, map[int64]int{}
	for _, e := range logs[0] {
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
	th.Logf("Go has sold %d seats, and Python %d; %d sales were never acknowledged", won[goCustomer], won[pythonCustomer], seats-len(th.acknowledged))
	require.Positive(th, won[goCustomer])
	require.Positive(th, won[pythonCustomer])

	th.python.finish(th)
	require.Equal(th, customers, th.seatsIn("python.db"))
	for !maps.Equal(customers, th.seatsIn("seats.db")) { // a dead letter would be missing for ever
		select {
		case <-time.After(20 * time.Millisecond):
		case <-th.ctx.Done():
			require.Equal(th, customers, th.seatsIn("seats.db"))
		}
	}
}

// The Python example and the Go service sell the same seats, while both and the gateway are killed.
func TestPythonSellsTheSeatsOfTheGoService(t *testing.T) {
	const samples = 5
	races, seed := testrun.Size(30, 120, 3000), testrun.Size[uint64](1, 2, 3)
	th := newTheatre(t)
	th.mishaps()
	usual := time.Hour
	for i := range samples {
		seat, began := fmt.Sprint("sample ", i), time.Now()
		th.note(seat, th.askPython(seat)())
		usual = min(usual, time.Since(began))
	}
	seats, r := len(th.acknowledged)+races, rand.New(rand.NewPCG(seed, 0))
	for n := range races {
		th.race(n, r, usual)
	}
	th.judge(seats)
}
