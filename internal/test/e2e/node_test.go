package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const (
	nodeExample  = "../../../examples/node/"
	nodeCustomer = 17
)

// nodeTheatre is a theatre with examples/node as the second seller, and with its sink.
type nodeTheatre struct {
	*theatre
	sink *instance
	node *instance
}

// newNodeTheatre starts the log, the sink, and the gateway with further flags.
func newNodeTheatre(t *testing.T, flags ...string) *nodeTheatre {
	th := &nodeTheatre{theatre: newTheatre(t)}
	t.Setenv("REPORTS_DB", "sqlite://"+filepath.Join(th.dir, "theatre.db"))
	th.sink = &instance{t: t, name: "sink", argv: []string{th.log.binary, "sink", "run", nodeExample + "seats.yaml", "--log", th.log.url()}}
	th.sink.launch()
	th.startGateway(append([]string{"--sink", nodeExample + "seats.yaml", "--report", "theatre/*"}, flags...)...)
	return th
}

func (th *nodeTheatre) startNode(address string, env ...string) {
	th.node = &instance{t: th, name: "seats.mjs", url: "http://" + address, env: env, argv: []string{"node", exampleDir(th.T, "node") + "/seats.mjs", address}}
	th.node.launch()
	th.awaitHTTP(th.node)
}

// restart kills a process, and starts it again. nil is the log.
func (th *nodeTheatre) restart(victim *instance) {
	if victim == nil {
		th.log.kill()
		th.log.start()
		return
	}
	victim.process.kill()
	victim.launch()
}

// appendJSON appends through the gateway, and returns the transaction's ID.
func (th *nodeTheatre) appendJSON(body string) int64 {
	a := callHTTP(th.ctx, "POST", th.gateway.url+"/v1/partitions/0/transactions", "", body)
	return th.soldTo(0, a).id
}

// askNode returns the final answer of the Node service.
func (th *nodeTheatre) askNode(seat string, customer int64) httpAnswer {
	body, _ := json.Marshal(map[string]any{"Seat": seat, "Customer": customer})
	return final(th.ctx, th, []*instance{th.node}, "POST", "/bookings", "", string(body))
}

// soldTo returns the sale of an answer, or nil if the seat is taken.
func (th *nodeTheatre) soldTo(customer int64, a httpAnswer) *sale {
	if a.status == http.StatusConflict {
		require.Contains(th, a.text, "is taken")
		return nil
	}
	require.Equal(th, http.StatusOK, a.status, a.text)
	var at struct {
		ID int64 `json:"transaction_id"`
	}
	require.NoError(th, json.Unmarshal([]byte(a.text), &at))
	return &sale{at.ID, customer}
}

func (th *nodeTheatre) sell(seat string) *sale {
	return th.soldTo(nodeCustomer, th.askNode(seat, nodeCustomer))
}

// followManual sends the first append of the manual. Both services must take it for a sale of A1.
func (th *nodeTheatre) followManual() {
	page, err := os.ReadFile("../../../docs/http.md")
	require.NoError(th, err)
	body := regexp.MustCompile(`-d '(.*)'`).FindStringSubmatch(string(page))[1]
	th.note("A1", &sale{th.appendJSON(body), 17})
	require.Equal(th, http.StatusConflict, th.askGo("A1").status)
	require.Nil(th, th.soldTo(1, th.askNode("A1", 1)))
}

// soldBetweenReads lets the Go service sell a seat after the decision has found it free. The decision's
// second read then has a mark that includes the sale.
func (th *nodeTheatre) soldBetweenReads(seat string) {
	faster := make(chan httpAnswer, 1)
	th.meddle.Store(&meddling{"GET /v1/reports/theatre/seat_row", func(forward func() httpAnswer) httpAnswer {
		faster <- th.askGo(seat)
		th.askNode(seat, 1) // is declined once the sink has the sale
		return forward()
	}})
	require.Nil(th, th.sell(seat))
	th.note(seat, th.soldByGo(<-faster))
}

// race lets Go and two customers of Node try one seat at about the same time. In every second race, a process
// is killed meanwhile. usual is how long Node needs for a sale.
func (th *nodeTheatre) race(n int, seat string, r *rand.Rand, usual time.Duration) {
	moment := func() <-chan time.Time { return time.After(time.Duration(r.Int64N(int64(usual) * 2))) }
	var byGo, first, second httpAnswer
	var asking sync.WaitGroup
	defer asking.Wait()
	late := moment()
	asking.Go(func() { first = th.askNode(seat, nodeCustomer) })
	asking.Go(func() { second = th.askNode(seat, nodeCustomer+1) })
	asking.Go(func() {
		<-late
		byGo = th.askGo(seat)
	})
	if n%2 == 0 {
		<-moment()
		th.restart([]*instance{th.node, th.sink, th.gateway, th.service, nil}[n/2%5])
	}
	asking.Wait()
	th.note(seat, th.soldTo(nodeCustomer, first), th.soldTo(nodeCustomer+1, second), th.soldByGo(byGo))
	require.Contains(th, th.acknowledged, seat, "each customer has asked until the answer was final, so one was told of the sale")
}

// readsAllPages sells more seats than fit into one page of a report, and wants them all from the service.
func (th *nodeTheatre) readsAllPages() {
	const more = 1000
	var batch []string
	for n := range more {
		batch = append(batch, fmt.Sprintf(`{"kind":"booked","data":{"Seat":"S%d","Customer":1}}`, 100+n))
	}
	th.appendJSON("[" + strings.Join(batch, ",") + "]")
	require.Nil(th, th.sell(fmt.Sprint("S", 100+more-1)), "a decision waits for the sink")
	var report struct{ Rows []any }
	a := callHTTP(th.ctx, "GET", th.node.url+"/bookings", "", "")
	require.NoError(th, json.Unmarshal([]byte(a.text), &report))
	require.Len(th, report.Rows, len(th.acknowledged)+more)
}

// The Node example and the Go service sell the same seats, while both, the sink, the gateway and the log are killed.
func TestNodeSellsTheSeatsOfTheGoService(t *testing.T) {
	testrun.Long(t)
	races, seed := testrun.Size(10, 40, 3000), testrun.Size[uint64](1, 2, 3)
	th := newNodeTheatre(t)
	th.startGo()
	th.startNode(dbtest.FreeAddress(t), "WALTZ_URL="+th.relay)
	_, stderr, code := output(t, th.log.binary, "sink", "test", nodeExample+"seats.yaml")
	require.Zero(t, code, stderr)
	rows := []string{"M", "S", "A", "Łódź ", "row:", `"`, "😀<&+%"}
	for _, row := range rows {
		th.appendJSON(fmt.Sprintf(`{"kind":"opened","data":{"Row":%q,"Name":"Stalls","Seats":5000,"Price":40}}`, row))
	}

	for body, status := range map[string]int{
		``: 400, `{`: 400, `null`: 400, `{"Seat":["A1"],"Customer":1}`: 400, `{"Seat":"A01","Customer":1}`: 400,
		`{"Seat":"\u00001","Customer":1}`: 400, `{"Seat":"\ud8001","Customer":1}`: 400,
		`{"Seat":"A1","Customer":"17"}`: 400, `{"Seat":"A1","Customer":9007199254740993}`: 400,
		`{"Seat":"Z1","Customer":1}`: 404, `{"Seat":"A5001","Customer":1}`: 404, strings.Repeat(" ", 1025): 413,
	} {
		require.Equal(t, status, callHTTP(th.ctx, "POST", th.node.url+"/bookings", "", body).status, body)
	}
	th.followManual()
	th.mishaps(th.sell)
	th.soldBetweenReads("M6")
	require.Equal(t, th.acknowledged["M2"], *th.sell("M2"), "a repeat gets the first position")

	usual := time.Hour
	for i := range 5 {
		seat, began := fmt.Sprint("S", i+1), time.Now()
		th.note(seat, th.sell(seat))
		usual = min(usual, time.Since(began))
	}
	r := rand.New(rand.NewPCG(seed, 0))
	for n := range races {
		th.race(n, fmt.Sprint(rows[2+r.IntN(len(rows)-2)], n+2), r, usual)
	}
	th.awaitSeats("theatre.db", "booking", th.judge(len(th.acknowledged), nodeCustomer))

	th.service.process.kill()
	th.readsAllPages()

	// The sink can't apply this sale, so its rows say that the seat is free.
	last := th.appendJSON(`{"kind":"booked","data":{"Seat":"M7","Customer":"Ada"},"write":["seats:M7"],"high_water_mark":-1}`)
	a := callHTTP(th.ctx, "POST", th.node.url+"/bookings", "", `{"Seat":"M7","Customer":17}`)
	require.Equal(t, http.StatusServiceUnavailable, a.status, a.text)
	require.Contains(t, th.node.process.stderr(), "not-for-decisions")
	require.Len(t, th.log.logs()[0], int(last)+1)
}
