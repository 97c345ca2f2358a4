//go:build platforms

package platforms

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// customersSink ranks the customers of examples/seats.
const customersSink = `
sink: customers
source:
  kinds:
    booked: { Seat: text, Customer: int64 }
target: sqlite://customers.db
views:
  - table: booking
    key: { seat: d.Seat }
    set: { customer: d.Customer }
derived:
  - view: best
    materialized: true
    sql: SELECT customer, count(*) AS seats FROM booking GROUP BY customer ORDER BY seats DESC LIMIT 10
`

// sellSeats runs examples/seats and a sink in a folder with customers.yaml. It kills both, and starts them again.
// log is the address at which the sink finds the log, and serviceArgs start the service.
func sellSeats(t *testing.T, p platform, dir, log string, serviceArgs ...string) {
	const report = "/v1/reports/customers/best"
	start := func() (seats, sink server) {
		seats = p.serve(t, dir, "/readyz", "seats", append(serviceArgs, "--listen")...)
		sink = p.serve(t, dir, report, "waltz", "sink", "run", "customers.yaml", "--log", log, "--http-listen")
		return seats, sink
	}

	seats, sink := start()
	require.JSONEq(t, `{"partition":0,"id":0}`, seats.post(t, "/bookings", "", `{"Seat":"A1","Customer":17}`))
	require.Contains(t, sink.await(t, report+"?after=0:0"), `"rows":[{"customer":17,"seats":1}]`)
	require.True(t, seats.Kill())
	require.True(t, sink.Kill())

	seats, sink = start()
	_, err := seats.call(t.Context(), "POST", "/bookings", "", `{"Seat":"A1","Customer":18}`)
	require.ErrorContains(t, err, "exists already")
	require.JSONEq(t, `{"partition":0,"id":1}`, seats.post(t, "/bookings", "", `{"Seat":"A2","Customer":17}`))
	require.Contains(t, sink.await(t, report+"?after=0:1"), `"rows":[{"customer":17,"seats":2}]`)
}
