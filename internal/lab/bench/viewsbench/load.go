package viewsbench

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/migrations"
)

// load returns the statements that put the first orders into the sink's tables, and
// gather statistics. The database makes the rows itself, which is several times faster than any log.
func (c *comparison) load() []string {
	const customers, orders, items = "customers" + stored, "orders" + stored, "items" + stored
	all := []string{
		fmt.Sprintf("INSERT INTO %s (id, region) SELECT n, n %% %d FROM %s ORDER BY n",
			customers, regions, numbers(c.shop.customers)),
		// The remainder of a large prime scatters the orders, and gives some customers more than others.
		fmt.Sprintf("INSERT INTO %s (id, customer, status) SELECT n + 1, (n * n + n * 48271) %% 2147483647 %% %d, 0 FROM %s ORDER BY n",
			orders, c.shop.customers, numbers(c.Orders)),
		fmt.Sprintf("INSERT INTO %s (ord, pos, qty, price) SELECT id, n, 1 + (id + n) %% %d, (id * 7919 + n * 31) %% %d FROM %s CROSS JOIN %s ORDER BY id, n",
			items, qtyMax, prices, orders, numbers(itemsPerOrder)),
	}
	switch tables := customers + ", " + orders + ", " + items; c.dialect {
	case migrations.Postgres: // otherwise autovacuum would do this during somebody's turn
		return append(all, "VACUUM ANALYZE "+tables)
	case migrations.MySQL:
		return append(all, "ANALYZE TABLE "+tables)
	}
	return append(all, "ANALYZE")
}

// numbers returns a table whose column n has the numbers from 0 to count-1, with 64 bits. It joins
// digits, because MySQL and MariaDB limit the depth of a recursion.
func numbers(count int) string {
	var terms, tables []string
	for unit := 1; unit == 1 || unit < count; unit *= 10 {
		digits := "SELECT 4294967296 * 0 AS d"
		for d := 1; d < 10 && d*unit < count; d++ {
			digits += " UNION ALL SELECT " + strconv.Itoa(d*unit)
		}
		terms, tables = append(terms, fmt.Sprintf("t%d.d", unit)), append(tables, fmt.Sprintf("(%s) AS t%d", digits, unit))
	}
	return fmt.Sprintf("(SELECT %s AS n FROM %s WHERE %[1]s < %[3]d) AS numbers", strings.Join(terms, " + "), strings.Join(tables, " CROSS JOIN "), count)
}
