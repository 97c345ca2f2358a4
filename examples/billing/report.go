package main

import (
	"net/http"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

// Revenue is a row of the report.
type Revenue struct {
	Month, Plan     string
	Invoices, Cents int64
}

var revenue = service.NewReport[Revenue]("revenue", reports.Select(`
	SELECT i.month, s.plan, count(*) AS invoices, sum(i.cents) AS cents
	FROM invoices i JOIN subscriptions s ON s.id = i.subscription
	GROUP BY i.month, s.plan`))

func showRevenue(s *service.Service) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		rows, err := revenue.Get(r.Context(), s, "WHERE plan = $1 ORDER BY month DESC LIMIT 12", r.PathValue("plan"))
		s.Answer(w, rows, err)
	}
}
