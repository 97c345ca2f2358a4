package spec

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// Check returns an error for each of the twelve consistency conditions of clause 3.3.2 that the
// tables violate. No transactions may run meanwhile.
func Check(ctx context.Context, db *sql.DB, scale Scale) error {
	var violated []error
	for i, c := range conditions(scale) {
		var count int
		if err := db.QueryRowContext(ctx, c.violations).Scan(&count); err != nil {
			return fmt.Errorf("check condition %d: %w", i+1, err)
		}
		if count > 0 {
			violated = append(violated, fmt.Errorf("condition %d fails in %d cases: %s", i+1, count, c.rule))
		}
	}
	return errors.Join(violated...)
}

type condition struct {
	rule       string
	violations string // a query that counts them
}

// equalSums returns a query that counts the keys for which two queries have different sums. Each
// returns a warehouse, a district, one more part of the key, and a number. Unlike a join, this
// also finds a key that only one of them has.
func equalSums(left, right string) string {
	return `WITH l (w, d, k, n) AS (` + left + `), r (w, d, k, n) AS (` + right + `)
		SELECT count(*) FROM (
			SELECT w FROM (SELECT w, d, k, n FROM l UNION ALL SELECT w, d, k, -n FROM r) terms
			GROUP BY w, d, k HAVING sum(n) <> 0
		) wrong`
}

const (
	linesWithOrders = ` FROM order_lines l JOIN orders o
		ON o.warehouse_id = l.warehouse_id AND o.district_id = l.district_id AND o.id = l.order_id `
	deliveredAmounts = `SELECT o.warehouse_id, o.district_id, o.customer_id, l.amount` + linesWithOrders +
		`WHERE l.delivered_at IS NOT NULL`
)

func conditions(scale Scale) []condition {
	return []condition{
		{"a warehouse's payments are those of its districts", equalSums(
			`SELECT id, 0, 0, ytd FROM warehouses`,
			`SELECT warehouse_id, 0, 0, ytd FROM districts`)},
		{"a district's next order follows its last order, and its last open one", `
			SELECT count(*) FROM districts d WHERE
			next_order_id - 1 <> (SELECT coalesce(max(id), 0) FROM orders WHERE warehouse_id = d.warehouse_id AND district_id = d.id) OR
			next_order_id - 1 <> (SELECT max(id) FROM new_orders WHERE warehouse_id = d.warehouse_id AND district_id = d.id)`},
		{"a district's open orders have no gaps", `
			SELECT count(*) FROM (
				SELECT district_id FROM new_orders GROUP BY warehouse_id, district_id HAVING max(id) - min(id) + 1 <> count(*)
			) wrong`},
		{"a district has as many lines as its orders say", equalSums(
			`SELECT warehouse_id, district_id, 0, line_count FROM orders`,
			`SELECT warehouse_id, district_id, 0, 1 FROM order_lines`)},
		{"an order is open if and only if it has no carrier", equalSums(
			`SELECT warehouse_id, district_id, id, 1 FROM orders WHERE carrier_id IS NULL`,
			`SELECT warehouse_id, district_id, id, 1 FROM new_orders`)},
		{"an order has as many lines as it says", equalSums(
			`SELECT warehouse_id, district_id, id, line_count FROM orders`,
			`SELECT warehouse_id, district_id, order_id, 1 FROM order_lines`)},
		{
			"a line is delivered if and only if its order has a carrier",
			`SELECT count(*)` + linesWithOrders + `WHERE (l.delivered_at IS NULL) <> (o.carrier_id IS NULL)`,
		},
		{"a warehouse's payments are those of the history", equalSums(
			`SELECT id, 0, 0, ytd FROM warehouses`,
			`SELECT warehouse_id, 0, 0, amount FROM history`)},
		{"a district's payments are those of the history", equalSums(
			`SELECT warehouse_id, id, 0, ytd FROM districts`,
			`SELECT warehouse_id, district_id, 0, amount FROM history`)},
		{"a customer's balance is what was delivered, less the history's payments", equalSums(
			`SELECT warehouse_id, district_id, id, balance FROM customers UNION ALL
			SELECT customer_warehouse_id, customer_district_id, customer_id, amount FROM history`,
			deliveredAmounts)},
		// The specification states this one only for a population without deliveries.
		{"a district's closed orders are those of the population, and its customers' deliveries", equalSums(
			`SELECT warehouse_id, district_id, 0, 1 FROM orders UNION ALL
			SELECT warehouse_id, district_id, 0, -1 FROM new_orders`,
			fmt.Sprintf(`SELECT warehouse_id, id, 0, %d FROM districts UNION ALL
			SELECT warehouse_id, district_id, 0, delivery_count FROM customers`, scale.delivered()))},
		{"a customer's balance and payments add up to what was delivered", equalSums(
			`SELECT warehouse_id, district_id, id, balance + ytd_payment FROM customers`,
			deliveredAmounts)},
	}
}
