package viewsbench

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/waltz-log/waltz/waltz"
)

// The headers of the changes, as in the file.
const (
	orderPlaced waltz.Header = 7020 + iota
	statusChanged
	orderDeleted
	customerMoved
)

// file is the sink without views. Each mode has the index, because each view needs it.
const file = `
sink: bench
source:
  start: latest
  kinds:
    7020: { id: int64, customer: int64, items: [{ pos: int32, qty: int32, price: int32 }] }
    7021: { id: int64, status: int32 }
    7022: { id: int64, items: [{ pos: int32 }] }
    7023: { id: int64, region: int32 }
target: sqlite:///unused
batch: { transactions: %d }
views:
  - table: customers
    key: { id: d.id }
    kind: 7023
    set: { region: d.region }
    update_only: true
  - table: orders
    key: { id: d.id }
    columns: { status: { type: int32, default: 0 } }
    indexes: [[customer]]
    rules:
      - { kind: 7020, insert_only: true, set: { customer: d.customer } }
      - { kind: 7021, update_only: true, missing: ignore, set: { status: d.status } }
      - { kind: 7022, delete: true, missing: ignore }
  - table: items
    key: [ord, pos]
    rules:
      - { kind: 7020, each: { i: d.items }, key: { ord: d.id, pos: i.pos }, insert_only: true, set: { qty: i.qty, price: i.price } }
      - { kind: 7022, each: { i: d.items }, key: { ord: d.id, pos: i.pos }, delete: true, missing: ignore }
`

// derived adds a materialized view to the file.
const derived = `
derived:
  - view: %s
    materialized: true
    sql: %s
`

const (
	ordersPerCustomer = 10 // at the beginning
	itemsPerOrder     = 3
	regions           = 20
	statuses          = 4
	qtyMax            = 5
	prices            = 9999
)

// shop makes the changes, the same ones in each run, and appends them.
type shop struct {
	client    *waltz.Client
	random    *rand.Rand
	customers int          // their IDs begin at 0
	newest    int          // the IDs of orders begin at 1
	deleted   map[int]bool // orders
	end       waltz.ID     // the last transaction that change has appended
}

func newShop(client *waltz.Client, orders int) *shop {
	return &shop{
		client: client, random: rand.New(rand.NewPCG(1, 1)),
		customers: max(1, orders/ordersPerCustomer), newest: orders, deleted: map[int]bool{},
	}
}

// change appends n changes.
func (s *shop) change(ctx context.Context, n int) error {
	all := make([]waltz.Transaction, n)
	for i := range all {
		all[i] = s.next()
	}
	for len(all) > 0 {
		ids, err := s.client.AppendBatch(ctx, 0, all)
		if err != nil {
			return fmt.Errorf("append the changes: %w", err)
		}
		all, s.end = all[len(ids):], ids[len(ids)-1]
	}
	return nil
}

// next returns a change: 70% new orders, 24% new statuses, 5% deleted orders and 1% customers who move.
func (s *shop) next() waltz.Transaction {
	order, customer := 1+s.random.IntN(s.newest), s.random.IntN(s.customers)
	switch percent := s.random.IntN(100); {
	case percent < 70:
		return s.order(customer)
	case percent < 94: // never 0, so that it changes an order that still has its first status
		return transaction(statusChanged, `{"id":%d,"status":%d}`, order, 1+s.random.IntN(statuses-1))
	case percent < 99:
		s.deleted[order] = true
		return transaction(orderDeleted, `{"id":%d,"items":[{"pos":0},{"pos":1},{"pos":2}]}`, order)
	}
	return transaction(customerMoved, `{"id":%d,"region":%d}`, customer, s.random.IntN(regions))
}

// order returns a new order.
func (s *shop) order(customer int) waltz.Transaction {
	s.newest++
	item := func(pos int) string {
		return fmt.Sprintf(`{"pos":%d,"qty":%d,"price":%d}`, pos, 1+s.random.IntN(qtyMax), s.random.IntN(prices))
	}
	return transaction(orderPlaced, `{"id":%d,"customer":%d,"items":[%s,%s,%s]}`, s.newest, customer, item(0), item(1), item(2))
}

func transaction(h waltz.Header, format string, values ...any) waltz.Transaction {
	return waltz.Transaction{Header: h, Data: fmt.Appendf(nil, format, values...)}
}
