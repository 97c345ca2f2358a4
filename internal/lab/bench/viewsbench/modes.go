package viewsbench

import "fmt"

// Mode says which view a sink has, and who keeps it.
type Mode string

// The modes.
const (
	None    Mode = "none"    // no views
	Revenue Mode = "revenue" // sums over joins, as a materialized view
	Summary Mode = "summary" // an outer join with max and count(DISTINCT), as a materialized view
	Refresh Mode = "refresh" // the view of Revenue, computed again after each batch
	PgIVM   Mode = "pg_ivm"  // the view of Revenue, kept by that extension of PostgreSQL
)

// Modes returns all modes.
func Modes() []Mode { return []Mode{None, Revenue, Summary, Refresh, PgIVM} }

// materialized reports whether the sink itself keeps a view.
func (m Mode) materialized() bool { return m == Revenue || m == Summary }

// view returns the view of a mode other than None.
func (m Mode) view() view {
	if m == Summary {
		return view{
			name: "summary", columns: "id, region, statuses, newest",
			query: "SELECT c.id, c.region, count(DISTINCT o.status) AS statuses, coalesce(max(o.id), 0) AS newest " +
				"FROM customers%[1]s c LEFT JOIN orders%[1]s o ON o.customer = c.id GROUP BY c.id, c.region",
			probe: func(customer int) string { return fmt.Sprintf("SELECT newest FROM summary WHERE id = %d", customer) },
		}
	}
	return view{
		name: "revenue", columns: "region, status, n, total",
		query: "SELECT c.region, o.status, count(*) AS n, sum(l.qty * l.price) AS total " +
			"FROM items%[1]s l JOIN orders%[1]s o ON o.id = l.ord JOIN customers%[1]s c ON c.id = o.customer GROUP BY c.region, o.status",
		probe: func(int) string { return "SELECT coalesce(sum(n), 0) FROM revenue" },
	}
}

// view is a SELECT with four integer columns. The first two tell its rows apart.
type view struct {
	name, columns string
	query         string                    // with a verb for the suffix of the tables' names
	probe         func(customer int) string // reads a number that each new order of the customer raises
}

// stored ends the names of the tables that the sink writes. The plain names are SQL views of them.
const stored = "__v1"

// over returns the SELECT over the tables whose names have this suffix.
func (v view) over(suffix string) string { return fmt.Sprintf(v.query, suffix) }
