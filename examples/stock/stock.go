package main

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Delivery says that goods have come in.
type Delivery struct{ Item, Quantity uint32 }

// Order says that goods were sold.
type Order struct{ Item, Quantity uint32 }

var (
	received = waltz.NewKind[Delivery]("stock.received")
	ordered  = waltz.NewKind[Order]("stock.ordered")
)

var quantities = postgres.NewValue[uint32, int64]("items", "quantity")

var errSoldOut = errors.New("not enough in stock")

func (d Delivery) decide(_ context.Context, _ *postgres.Snapshot, b *txcontext.Builder) error {
	return received.Put(b, d)
}

func (o Order) decide(ctx context.Context, _ *postgres.Snapshot, b *txcontext.Builder) error {
	quantity, err := quantities.Get(ctx, o.Item)
	if err != nil {
		return err
	}
	if quantity < int64(o.Quantity) {
		return txcontext.Decline(errSoldOut)
	}
	return ordered.Put(b, o)
}

func addDelivery(c *applier.Changes[uint32, int64], d Delivery) {
	c.Update(d.Item, func(old int64) int64 { return old + int64(d.Quantity) })
}

func takeOrder(c *applier.Changes[uint32, int64], o Order) {
	c.Update(o.Item, func(old int64) int64 { return old - int64(o.Quantity) })
}

func recordOrder(ctx context.Context, tx *postgres.Tx, r waltz.Record[Order]) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, $3)", r.ID, r.Value.Item, r.Value.Quantity)
	return err
}

func handlers() []postgres.Handler {
	return []postgres.Handler{
		quantities.On(received, addDelivery),
		quantities.On(ordered, takeOrder),
		applier.On(ordered, recordOrder),
	}
}
