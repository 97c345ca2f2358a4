package wholesale

import (
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// loaded puts the population into the log, as the import of an old database would.
var loaded = service.Apply("loaded", func(w *service.Writes, b spec.Batch) {
	putAll(w, items, b.Items)
	putAll(w, warehouses, b.Warehouses)
	putAll(w, stock, b.Stock)
	putAll(w, districts, b.Districts)
	putAll(w, customers, b.Customers)
	putAll(w, history, b.History)
	putAll(w, orders, b.Orders)
	putAll(w, newOrders, b.NewOrders)
	putAll(w, lines, b.Lines)
}, items, warehouses, stock, districts, customers, history, orders, newOrders, lines)

func putAll[K comparable, R any](w *service.Writes, table *service.Table[K, R], entries []spec.Entry[K, R]) {
	for _, e := range entries {
		table.Put(w, e.Key, e.Row)
	}
}
