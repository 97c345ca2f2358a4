// Command meter is a service that computes with floats, so that its copies on two architectures can be compared.
// With METER_FUSE=1, its apply function lets the compiler fuse a multiplication with an addition.
package main

import (
	"net/http"
	"os"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

type reading struct {
	Meter             string
	Units, Price, Fee float64
}

type bill struct{ Units, Price, Fee, Amount float64 }

type total struct {
	Units, Highest, Summed, Mean, Rounded float64
}

var bills = service.NewTable[string, bill]("bills")

var totals = service.NewReport[total]("totals", reports.Select(`
	SELECT units, max(units * price + fee) AS highest, sum(units * price + fee) AS summed,
		avg(units * price) AS mean, round(max(units * price), 2) AS rounded
	FROM bills GROUP BY units`))

func amount(r reading) float64 {
	if os.Getenv("METER_FUSE") == "1" {
		return r.Units*r.Price + r.Fee
	}
	return float64(r.Units*r.Price) + r.Fee
}

var read = service.Apply("read", func(w *service.Writes, r reading) {
	bills.Put(w, r.Meter, bill{r.Units, r.Price, r.Fee, amount(r)})
}, bills)

func routes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /readings", service.Handle(s, func(d *service.Decision, r reading) error { return d.Put(r) }))
	mux.HandleFunc("GET /bills/{meter}", func(w http.ResponseWriter, r *http.Request) {
		b, err := bills.Get(r.Context(), s, r.PathValue("meter"))
		s.Answer(w, b, err)
	})
	mux.HandleFunc("GET /totals", func(w http.ResponseWriter, r *http.Request) {
		rows, err := totals.Get(r.Context(), s, "ORDER BY units")
		s.Answer(w, rows, err)
	})
}

func main() { app.Main(service.Options{Name: "meter"}, routes, read, totals.Event()) }
