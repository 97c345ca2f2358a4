package wholesale

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// Preload reads all items, stock and customers, so that they are in memory. A running service gets
// there by itself, but only after many minutes.
func (s System) Preload(ctx context.Context, scale spec.Scale) error {
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(64)
	read := func(rows func(d *service.Decision) error) {
		readers.Go(func() error {
			_, err := s.Decide(ctx, "", func(d *service.Decision) error { return cmp.Or(rows(d), service.Unchanged()) })
			return err
		})
	}
	const chunk = 50
	for first := int32(1); first <= scale.Items; first += chunk {
		last := min(first+chunk-1, scale.Items)
		read(func(d *service.Decision) error {
			for item := first; item <= last; item++ {
				items.Prefetch(d, item)
				for warehouse := range scale.Warehouses {
					stock.Prefetch(d, stockOf(warehouse+1, item))
				}
			}
			_, err := stock.Read(d, stockOf(scale.Warehouses, last)) // waits for the queries
			return err
		})
	}
	for n := range scale.Warehouses * spec.Districts {
		district := spec.DistrictKey{WarehouseID: n/spec.Districts + 1, ID: n%spec.Districts + 1}
		for name := range scale.LastNames() {
			read(func(d *service.Decision) error {
				_, _, err := findCustomer(d, spec.CustomerInput{District: district, LastName: spec.LastName(name)})
				return err
			})
		}
	}
	return readers.Wait()
}

// prefetchComing loads the rows of the orders that follow one, many with one query. So later
// decisions need not wait for the database, while their busy district changes.
func prefetchComing[R any](d *service.Decision, table *service.Table[spec.OrderKey, R], order spec.OrderKey) {
	const block = 16
	if order.ID%block != 0 {
		return
	}
	for ahead := range int32(2 * block) {
		table.Prefetch(d, order.District().Order(order.ID+ahead+1))
	}
}

// prefetchComingLines is like prefetchComing, for the lines of those orders.
func prefetchComingLines(d *service.Decision, order spec.OrderKey) {
	const block = 4
	if order.ID%block != 0 {
		return
	}
	for ahead := range int32(block) {
		key := order.District().Order(order.ID + ahead + 2)
		if coming, found, _ := orders.Find(d, key); found { // an error ends the decision
			lines.Prefetch(d, lineKeys(key, coming.LineCount)...)
		}
	}
}
