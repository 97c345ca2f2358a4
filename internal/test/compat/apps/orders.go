package main

import (
	"context"
	"net/http"
	"os"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

// order counts the outcomes of its reactions, so it shows one that is committed twice.
type order struct{ Charges, Expiries int64 }

var orders = service.NewTable[string, order]("orders").PartitionBy(func(id string) string { return id })

type (
	ordered struct{ Order string }
	charged ordered
	expired ordered
)

const century = 100 * 365 * 24 * time.Hour

// orderEvents returns the kinds of an order, an effect that charges for it, and a timer. Orders expire after a
// century, or at once with the variable IMPATIENT. With the variable EDITED, an order gets another row.
func orderEvents() []service.Event {
	hold := century
	if os.Getenv("IMPATIENT") != "" {
		hold = time.Millisecond
	}
	first := order{Charges: int64(number("EDITED"))}

	charge := service.Effect("charge", func(ctx context.Context, key string, o ordered) (any, error) {
		return charged(o), callProvider(ctx, o.Order, key)
	})
	return []service.Event{
		service.Apply("ordered", func(w *service.Writes, o ordered) { orders.Insert(w, o.Order, first) }, orders),
		service.Apply("charged", func(w *service.Writes, c charged) {
			orders.Update(w, c.Order, func(o *order) { o.Charges++ })
		}, orders),
		service.Apply("expired", func(w *service.Writes, e expired) {
			orders.Update(w, e.Order, func(o *order) { o.Expiries++ })
		}, orders),
		charge.With(service.ReactionOptions{Attempts: 1000, BackoffMin: 200 * time.Millisecond, BackoffMax: time.Second}),
		service.Then("expire", hold, func(d *service.Decision, o ordered) error { return d.Put(expired(o)) }),
	}
}

func orderRoutes(s *service.Service, mux *http.ServeMux) {
	mux.Handle("POST /orders", service.Handle(s, put[ordered]))
}
