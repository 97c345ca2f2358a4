// Package privacy sells tickets that have a name on them. The name can be erased, although the log forgets nothing.
package privacy

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/service"
)

// Ticket is a transaction, and a row.
type Ticket struct {
	Seat     string `waltz:"key"`
	Customer int64  // an ID
	Name     []byte // sealed with the customer's key
}

var tickets = service.NewTable[string, Ticket]("tickets")

var sold = service.Apply("sold", func(w *service.Writes, t Ticket) { tickets.Insert(w, t.Seat, t) }, tickets)

// Open opens the service.
func Open(ctx context.Context, o service.Options) (*service.Service, error) {
	o.Edition = 2
	return service.Open(ctx, o, sold)
}

// Sell sells a seat once, however often it is called with the same idempotency key.
func Sell(ctx context.Context, s *service.Service, keys Keys, key, seat string, customer int64, name string) error {
	sealed, err := keys.Seal(ctx, customer, name)
	if err != nil {
		return err
	}
	request := service.Request{Method: "sell", Key: key, Body: []any{seat, customer}} // the log keeps a hash of Body
	_, _, err = service.Do(ctx, s, request, func(*service.Decision) (Ticket, error) { return Ticket{seat, customer, sealed}, nil })
	return err
}

// NameOn returns the name on a ticket.
func NameOn(ctx context.Context, s *service.Service, keys Keys, seat string) (string, error) {
	t, err := tickets.Get(ctx, s, seat)
	if err != nil {
		return "", err
	}
	name, err := keys.Unseal(ctx, t.Customer, t.Name)
	if errors.Is(err, ErrErased) {
		return "(erased)", nil
	}
	return name, err
}
