package main

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Delivery says that goods came in. It is the data of a transaction.
type Delivery struct {
	Item     int64 `json:"item"`
	Quantity int64 `json:"quantity"`
}

// Order says that goods were sold. It is the data of a transaction.
type Order struct {
	Item     int64  `json:"item"`
	Quantity int64  `json:"quantity"`
	Customer string `json:"customer"` // an ID and not a name, because the log keeps it forever
}

// The kinds of transactions that this service writes. The log keeps transactions forever, so a name must never
// get another meaning.
var (
	received = waltz.NewKind[Delivery]("stock.received")
	ordered  = waltz.NewKind[Order]("stock.ordered")
)

// ErrSoldOut is the reason why an order is declined.
var ErrSoldOut = errors.New("not enough in stock")

// Stock is the service, without HTTP.
type Stock struct {
	runner *txcontext.Runner[Snapshot]
	log    *waltz.Client
}

// Receive adds goods. It does not look at the quantity, so two deliveries never conflict
// with each other.
func (s *Stock) Receive(ctx context.Context, key string, d Delivery, opts ...txcontext.Option) (txcontext.Result, error) {
	return s.runner.Run(ctx, txcontext.Work[Snapshot]{
		Partition: quantities.Partition(s.log, d.Item),
		Key:       key,
		Request:   d,
		Execute: func(_ context.Context, _ Snapshot, b *txcontext.Builder) error {
			return received.Put(b, d)
		},
	}, opts...)
}

// Order sells goods if there are enough of them.
func (s *Stock) Order(ctx context.Context, key string, o Order, opts ...txcontext.Option) (txcontext.Result, error) {
	return s.runner.Run(ctx, txcontext.Work[Snapshot]{
		Partition: quantities.Partition(s.log, o.Item),
		Key:       key,
		Request:   o,
		Execute: func(ctx context.Context, _ Snapshot, b *txcontext.Builder) error {
			quantity, err := quantities.Get(ctx, o.Item)
			if err != nil {
				return err
			}
			if quantity < o.Quantity {
				return txcontext.Decline(ErrSoldOut)
			}
			return ordered.Put(b, o)
		},
	}, opts...)
}
