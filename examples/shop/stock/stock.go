// Package stock is what the services of the shop agree on: what can happen to an item, and which lock
// protects it. Each service has a table of its own, and chooses its columns.
package stock

import (
	"strconv"

	"github.com/waltz-log/waltz/applier/service"
)

// Delivered says that pieces of an item came from a supplier. The warehouse makes it.
type Delivered struct{ Item, Pieces int64 }

// Moved says that pieces went to another warehouse. The warehouse makes it.
type Moved struct{ Item, Pieces int64 }

// Reserved says that pieces are put aside for an order. The orders service makes it.
type Reserved struct{ Item, Order, Pieces int64 }

// Released says that an order was not paid in time, so its pieces are for sale again. The orders service makes it.
type Released Reserved

// Ordered is a sale without a reservation. Nothing makes it any more, but older logs have it.
type Ordered struct{ Item, Pieces int64 }

// Items declares the table on which both services decide. R is the row of one service. The lock and the
// partition come from the table's name and the item's number, so they are the same for both.
func Items[R any]() *service.Table[int64, R] {
	return service.NewTable[int64, R]("items").PartitionBy(func(item int64) string { return strconv.FormatInt(item, 10) })
}

// Events declares the transactions that concern only an item, with what each does to the row of a service. A service
// adds Reserved and Released. It needs all five, also those that it never makes: each changes how many pieces are left.
func Events[R any](items *service.Table[int64, R], delivered, ordered, moved func(row *R, pieces int64)) []service.Event {
	return []service.Event{
		service.Apply("delivered", func(w *service.Writes, d Delivered) {
			items.Upsert(w, d.Item, func(row *R) { delivered(row, d.Pieces) })
		}, items),
		service.Apply("ordered", func(w *service.Writes, o Ordered) {
			items.Update(w, o.Item, func(row *R) { ordered(row, o.Pieces) })
		}, items),
		service.Apply("moved", func(w *service.Writes, m Moved) {
			items.Update(w, m.Item, func(row *R) { moved(row, m.Pieces) })
		}, items),
	}
}
