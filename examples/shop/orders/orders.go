package main

import (
	"errors"
	"strconv"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/shop/stock"
)

type (
	item     struct{ Left int64 }
	order    struct{ Charged, Released, Refunded bool }
	orderKey struct{ Item, Order int64 }
)

// An order is in the partition of its item, so one transaction can change both.
var (
	items  = stock.Items[item]()
	orders = service.NewTable[orderKey, order]("orders").PartitionBy(func(k orderKey) string { return strconv.FormatInt(k.Item, 10) })
)

// The transactions about money. The warehouse does not need them.
type (
	charged   stock.Reserved
	refundDue stock.Reserved
	refunded  stock.Reserved
)

func add(i *item, pieces int64)  { i.Left += pieces }
func take(i *item, pieces int64) { i.Left -= pieces }

var kinds = append(stock.Events(items, add, take, take),
	service.Apply("reserved", func(w *service.Writes, r stock.Reserved) {
		items.Update(w, r.Item, func(i *item) { take(i, r.Pieces) })
		orders.Insert(w, orderKey{r.Item, r.Order}, order{})
	}, items, orders),
	service.Apply("released", func(w *service.Writes, r stock.Released) {
		items.Update(w, r.Item, func(i *item) { add(i, r.Pieces) })
		orders.Update(w, orderKey{r.Item, r.Order}, func(o *order) { o.Released = true })
	}, items, orders),
	service.Apply("charged", func(w *service.Writes, c charged) {
		orders.Update(w, orderKey{c.Item, c.Order}, func(o *order) { o.Charged = true })
	}, orders),
	service.Apply("refund_due", func(*service.Writes, refundDue) {}),
	service.Apply("refunded", func(w *service.Writes, r refunded) {
		orders.Update(w, orderKey{r.Item, r.Order}, func(o *order) { o.Refunded = true })
	}, orders),
)

// reserve puts pieces aside if there are enough. Everything else is a reaction to that.
func reserve(d *service.Decision, r stock.Reserved) error {
	if r.Order < 1 || r.Pieces < 1 {
		return service.Invalid(errors.New("give the order a number, and order at least one piece"))
	}
	i, _, err := items.Find(d, r.Item) // without a row, nothing is left
	if err != nil {
		return err
	}
	if i.Left < r.Pieces {
		return service.Decline(errors.New("not enough pieces are left"))
	}
	return d.Put(r)
}
