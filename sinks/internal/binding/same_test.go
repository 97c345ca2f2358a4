package binding_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/binding"
)

// portable are SELECTs that every target understands. A ; separates the views of a file.
var portable = []string{
	`SELECT c.country, sum(o.total) AS revenue FROM orders o JOIN customers c ON c.id = o.customer_id GROUP BY 1`,
	`SELECT * FROM customers`,
	`SELECT count(*) FROM ORDERS`,
	`select Orders.Total, MAX(ID) from Public.Orders group by TOTAL`,
	`SELECT * FROM sales."Customer"`,
	`SELECT "createdAt", count(*) FROM"Customer"GROUP BY"createdAt"`,
	`SELECT "Customer"."Full Name", "q""x" FROM "Customer" LEFT JOIN orders ON "Customer"."Id" = customer_id`,
	`SELECT public.orders.total, sales.orders.total AS other FROM public.orders JOIN sales.orders ON public.orders.id = sales.orders.id`,
	`SELECT sales . /* here */ orders.* FROM sales.orders --the end`,
	`SELECT orders.total FROM sales.orders WHERE EXISTS (SELECT * FROM public.orders WHERE public.orders.id = sales.orders.id)`,
	`SELECT orders.name FROM customers orders JOIN orders customers ON orders.id = customers.customer_id`,
	`SELECT "order", u.group, key FROM "user" u`,
	`SELECT name, total FROM customers JOIN orders USING (id)`,
	`SELECT * FROM regions NATURAL JOIN sales.orders`,
	`SELECT boss FROM sales.orders NATURAL LEFT JOIN regions`,
	`SELECT a, b FROM customers AS c (a, b)`,
	`WITH orders AS (SELECT * FROM orders WHERE total > 5) SELECT note FROM orders`,
	`WITH orders AS (SELECT 1 AS id) SELECT o.total FROM public.orders o JOIN orders USING (id)`,
	`WITH c (n, i) AS (SELECT * FROM regions) SELECT i FROM c`,
	`SELECT country FROM (SELECT * FROM customers) s`,
	`SELECT count(*) FROM (SELECT DISTINCT * FROM "user") s`,
	`SELECT name FROM (SELECT * FROM customers ORDER BY 2 DESC LIMIT 1) s`,
	`SELECT id AS total FROM orders ORDER BY total DESC LIMIT 1`,
	`SELECT name FROM customers WHERE EXISTS (SELECT 1 FROM orders WHERE customer_id = customers.id AND country = 'NO')`,
	`SELECT name, (SELECT max(total) FROM orders WHERE customer_id = c.id) FROM customers c`,
	`SELECT c.id, c.name, count(o.id) FROM customers c LEFT JOIN orders o ON o.customer_id = c.id GROUP BY c.id`,
	`SELECT c.* FROM customers c JOIN orders o ON o.customer_id = c.id GROUP BY 2 HAVING count(*) > 1`,
	`SELECT id FROM orders UNION SELECT "Id" FROM "Customer" EXCEPT SELECT boss FROM regions`,
	`SELECT id, row_number() OVER w FROM orders WINDOW w AS (PARTITION BY customer_id ORDER BY total)`,
	`SELECT id, $$it's$$ AS a, E'\x41' AS b FROM orders WHERE note = 'a\b'`,
	`SELECT ` + longName + `_and_more.` + longName + `_and_more FROM ` + longName + `_cut`,
	`SELECT * FROM "Customer"; SELECT "Full Name" FROM v1 JOIN orders ON v1."Id" = orders.id; SELECT * FROM v2`,
}

// own are SELECTs that need PostgreSQL.
var own = []string{
	`TABLE customers`,
	`WITH RECURSIVE r AS (SELECT min(id) AS n FROM orders UNION ALL SELECT n + 1 FROM r WHERE n < 3) SELECT n FROM r`,
	`SELECT id FROM (SELECT * FROM customers ORDER BY 1 DESC LIMIT 1) s`,
	`SELECT * FROM sales.orders NATURAL JOIN regions`,
	`SELECT v, "V" FROM cases`,
	`SELECT row_to_json(c)::text FROM customers c`,
	`SELECT to_jsonb(sales.orders.*)::text, (c).name FROM sales.orders, customers c`,
	`SELECT c.id, count(o), count(o.*) AS n FROM customers c LEFT JOIN orders o ON o.customer_id = c.id GROUP BY c.id`,
	`SELECT (c).* FROM customers * c`,
	`SELECT * FROM customers FULL JOIN sales.orders USING (id)`,
	`SELECT j.name, j.id FROM (customers JOIN sales.orders USING (id)) j`,
	`SELECT b FROM (customers JOIN sales.orders USING (id)) j (a, b)`,
	`SELECT u.id FROM customers JOIN orders USING (id) AS u`,
	`SELECT name, t FROM customers c, LATERAL (SELECT total FROM orders WHERE customer_id = c.id) o (t)`,
	`SELECT n FROM orders, generate_series(1, customer_id) n`,
	`SELECT value::text FROM docs, json_each(body)`,
	`SELECT DISTINCT ON (customer_id) id FROM orders ORDER BY customer_id, total DESC`,
	`SELECT id, country, name, count(*) FROM customers GROUP BY id, ROLLUP (country)`,
	`SELECT name FROM customers GROUP BY (id, country)`,
	`SELECT id, body->>'a' AS a FROM docs GROUP BY id, body->>'a'`,
	`SELECT sum(total) FILTER (WHERE note IS DISTINCT FROM 'x'), string_agg(note, '' ORDER BY id) FROM orders`,
	`SELECT column2, total + 1 FROM (VALUES (1, 'a')) v JOIN orders ON id = column1`,
}

// Over mirrors, the rewritten SELECTs give the columns and the rows that the originals give on the source.
func TestRewrittenSelectsHaveTheSameResult(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	testrun.Also(testrun.OnMySQL)
	open := func(address string) *sql.DB {
		db, err := sqldb.Open(address)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		return db
	}
	source := open(servers.PostgreSQL(t).NewDatabase(t))
	_, err := source.ExecContext(t.Context(), "CREATE SCHEMA sales")
	require.NoError(t, err)
	for _, table := range sourceTables {
		_, err := source.ExecContext(t.Context(), table.create())
		require.NoError(t, err)
	}
	targets := map[sqldialect.Dialect]*sql.DB{
		sqldialect.PostgreSQL: open(servers.PostgreSQL(t).NewDatabase(t)),
		sqldialect.SQLite:     open("sqlite://" + t.TempDir() + "/target.db"),
	}
	if !testrun.Short() {
		targets[sqldialect.MySQL] = open(servers.MariaDB(t).NewDatabase(t))
	}
	for d, target := range targets {
		files := portable
		if d == sqldialect.PostgreSQL {
			files = slices.Concat(portable, own)
		}
		for i, text := range files {
			selects := strings.Split(text, "; ")
			t.Run(fmt.Sprint(d, "/", i), func(t *testing.T) { compare(t, begin(t, source), begin(t, target), d, selects) })
			if d == sqldialect.PostgreSQL {
				t.Run(fmt.Sprint("renamed/", i), func(t *testing.T) { compareRenamed(t, begin(t, source), selects) })
			}
		}
	}
}

// compareRenamed renames all tables and columns that some SELECTs read, and compares their results before and after.
func compareRenamed(t *testing.T, source *sql.Tx, selects []string) {
	const pg = sqldialect.PostgreSQL
	exec(t, source, "SET LOCAL search_path = public, sales")
	uncached := " -- " + t.Name()
	var before []result
	for i, q := range selects {
		exec(t, source, "CREATE VIEW v%d AS %s", i+1, q)
		before = append(before, query(t, source, q+uncached))
	}
	f, unbound, err := read(fileOf(selects...))
	require.NoError(t, err)
	c := catalog()
	c.Names = binding.Files{f}.Names(c)
	needs, err := binding.Files{f}.Needs(c)
	require.NoError(t, err)
	for i, need := range needs {
		table := c.Find(need.Table)
		table.Name = fmt.Sprint("t", i)
		exec(t, source, "ALTER TABLE %s.%s RENAME TO %s", table.Schema, pg.Quote(need.Table.Name), table.Name)
		for j, column := range table.Columns {
			table.Columns[j].Name = fmt.Sprint("c", j)
			exec(t, source, "ALTER TABLE %s RENAME %s TO c%d", table.Name, pg.Quote(column.Name), j)
		}
	}
	b, err := f.Bind(c)
	require.NoError(t, err)
	s, err := f.Compile(unbound, b, 1, pg)
	require.NoError(t, err)
	for _, m := range b.Mirrors {
		columns := xslices.Join(m.Sources(), ", ", func(c *capture.Column) string { return c.Name })
		exec(t, source, "CREATE VIEW %s AS SELECT %s FROM %s", m.Name, columns, m.Table.Name)
	}
	for i, v := range s.Selects.Selects {
		require.Equal(t, before[i], query(t, source, v.Original+uncached), v.Original)
		require.Equal(t, before[i], query(t, source, v.Rewritten+uncached), v.Rewritten)
	}
}

func begin(t *testing.T, db *sql.DB) *sql.Tx {
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	tx, err := conn.BeginTx(t.Context(), nil) // the end of the test rolls it back
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return tx
}

func compare(t *testing.T, source, target *sql.Tx, d sqldialect.Dialect, selects []string) {
	b, s, err := compile(fileOf(selects...), d)
	require.NoError(t, err)
	exec(t, source, "SET LOCAL search_path = public, sales")
	for i := range b.Mirrors {
		copyMirror(t, source, target, d, &b.Mirrors[i])
	}
	for i, v := range s.Rules.Derived {
		exec(t, source, "CREATE VIEW %s AS %s", v.Name, selects[i])
		exec(t, target, "DROP VIEW IF EXISTS %s", v.Name) // MySQL does not roll it back
		exec(t, target, "CREATE VIEW %s AS %s", v.Name, v.SQL)
		all := fmt.Sprintf("SELECT * FROM %s -- %s", v.Name, t.Name()) // the driver caches statements by their text
		want := query(t, source, all)
		require.NotEmpty(t, want.rows)
		require.Equal(t, want, query(t, target, all), v.SQL)
	}
}

// copyMirror creates a mirror without a key, as the view through which it is read has none.
func copyMirror(t *testing.T, source, target *sql.Tx, d sqldialect.Dialect, m *binding.Mirror) {
	var names, columns, rows []string
	for _, c := range m.Sources() {
		names = append(names, c.Name)
		columns = append(columns, d.Quote(binding.ColumnName(c.Name))+" "+c.Type.SQL)
	}
	pg := sqldialect.PostgreSQL
	for _, row := range query(t, source, fmt.Sprintf("SELECT %s FROM %s.%s", pg.List(names...), m.Table.Schema, pg.Quote(m.Table.Name))).rows {
		cells := slices.Repeat([]string{"NULL"}, len(row))
		for i, cell := range row {
			if cell.Valid {
				cells[i] = d.QuoteText(cell.String)
			}
		}
		rows = append(rows, "("+strings.Join(cells, ", ")+")")
	}
	exec(t, target, "DROP TABLE IF EXISTS %s", m.Name)
	exec(t, target, "CREATE TABLE %s (%s)", m.Name, strings.Join(columns, ", "))
	exec(t, target, "INSERT INTO %s VALUES %s", m.Name, strings.Join(rows, ", "))
}
