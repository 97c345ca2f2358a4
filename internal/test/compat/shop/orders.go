package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

// order counts the outcomes of its reactions, so it shows one that is committed twice.
type order struct{ Charges, Expiries int64 }

var orders = service.NewTable[string, order]("orders")

type (
	ordered struct{ Order string }
	charged ordered
	expired ordered
)

func place(d *service.Decision, o ordered) error { return d.Put(o) }

// orderEvents returns the kinds of an order, an effect that charges for it, and a timer.
func orderEvents(provider string, hold time.Duration) []service.Event {
	effect := service.Effect("charge", func(ctx context.Context, key string, o ordered) (any, error) {
		return charged(o), charge(ctx, provider+"/"+o.Order, key)
	})
	timer := service.Then("expire", hold, func(d *service.Decision, o ordered) error {
		return d.Put(expired(o))
	})
	persistent := service.ReactionOptions{
		Attempts:   1000,
		BackoffMin: 200 * time.Millisecond,
		BackoffMax: time.Second,
	}
	return []service.Event{
		service.Apply("ordered", func(w *service.Writes, o ordered) {
			orders.Insert(w, o.Order, order{})
		}, orders),
		service.Apply("charged", func(w *service.Writes, c charged) {
			orders.Update(w, c.Order, func(o *order) { o.Charges++ })
		}, orders),
		service.Apply("expired", func(w *service.Writes, e expired) {
			orders.Update(w, e.Order, func(o *order) { o.Expiries++ })
		}, orders),
		effect.With(persistent),
		timer,
	}
}

// charge calls the provider. Status 400 makes the task a dead letter, and other failures are retried.
func charge(ctx context.Context, url, key string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return err
	}
	r.Header.Set("Idempotency-Key", key)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	switch answer.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusBadRequest:
		return service.Invalid(errors.New("the card is unknown"))
	}
	return errors.New(answer.Status)
}
