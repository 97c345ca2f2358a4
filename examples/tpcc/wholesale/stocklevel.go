package wholesale

import (
	"context"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// stockLevel counts the items of a district's last 20 orders that are short. Nothing is decided on
// that number, so it is a plain query.
func stockLevel(ctx context.Context, s *service.Service, in spec.StockLevelInput) (out spec.StockLevelOutput, _ error) {
	// With a join, a planner may read all of the warehouse's stock.
	const query = `
		SELECT count(DISTINCT item_id) FROM order_lines l
		WHERE warehouse_id = $1 AND district_id = $2
		AND order_id >= (SELECT next_order_id - 20 FROM districts WHERE warehouse_id = $1 AND id = $2)
		AND order_id < (SELECT next_order_id FROM districts WHERE warehouse_id = $1 AND id = $2)
		AND $3 > (SELECT quantity FROM stock WHERE warehouse_id = $1 AND item_id = l.item_id)`
	err := s.Read(ctx, func(ctx context.Context, view service.View) error {
		return view.QueryRow(ctx, query, in.District.WarehouseID, in.District.ID, in.Threshold).Scan(&out.LowStock)
	})
	return out, err
}
