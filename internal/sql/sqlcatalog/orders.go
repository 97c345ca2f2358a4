package sqlcatalog

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Order is the primary key or an index of a table.
type Order struct {
	Primary bool
	Columns []string // "" stands for an expression
}

// Orders returns the primary key of a table, and the indexes that sort all of its rows.
func (c Catalog) Orders(ctx context.Context, table string) ([]Order, error) {
	rows, err := c.strings(ctx, 4, byDialect{
		sqldialect.SQLite: `SELECT '', 'true', name, pk FROM pragma_table_info(?1) WHERE pk > 0
			UNION ALL SELECT l.name, 'false', coalesce(i.name, ''), i.seqno FROM pragma_index_list(?1) AS l, pragma_index_info(l.name) AS i
			WHERE NOT l.partial AND l.origin <> 'pk' ORDER BY 1, 4`,
		sqldialect.PostgreSQL: `SELECT c.relname::text, i.indisprimary::text, coalesce(a.attname::text, ''), k.n::text
			FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid JOIN pg_am m ON m.oid = c.relam AND m.amname = 'btree'
			CROSS JOIN unnest(i.indkey::int2[]) WITH ORDINALITY AS k(number, n)
			LEFT JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = k.number
			WHERE i.indrelid = to_regclass(quote_ident($1)) AND i.indisvalid AND i.indpred IS NULL AND k.n <= i.indnkeyatts ORDER BY 1, k.n`,
		sqldialect.MySQL: `SELECT index_name, IF(index_name = 'PRIMARY', 'true', 'false'), COALESCE(column_name, ''), seq_in_index
			FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = ? AND index_type = 'BTREE' ORDER BY 1, 4`,
	}[c.dialect], table)
	var all []Order
	for i, r := range rows {
		if i == 0 || r[0] != rows[i-1][0] {
			all = append(all, Order{Primary: r[1] == "true"})
		}
		last := &all[len(all)-1]
		last.Columns = append(last.Columns, r[2])
	}
	return all, err
}

// Definition returns SQL that ends with the query of a view, as the database writes it. It is "" if there is
// no such view, and on MariaDB and MySQL if the user lacks the privilege SHOW VIEW.
func (c Catalog) Definition(ctx context.Context, view string) (string, error) {
	return c.value(ctx, byDialect{
		sqldialect.SQLite:     `SELECT sql FROM sqlite_schema WHERE type = 'view' AND name = ?`,
		sqldialect.PostgreSQL: `SELECT coalesce(pg_get_viewdef(to_regclass(quote_ident($1))), '')`,
		sqldialect.MySQL:      `SELECT view_definition FROM information_schema.views WHERE table_schema = DATABASE() AND table_name = ?`,
	}[c.dialect], view)
}

// SelectInSnapshot returns a query with a row for each table that is still the one in the transaction's snapshot.
// PostgreSQL shows a table as empty that was created or truncated later. The other databases refuse it, or show
// the old one, so their query is "".
func (c Catalog) SelectInSnapshot(tables []string) string {
	if c.dialect != sqldialect.PostgreSQL || len(tables) == 0 {
		return ""
	}
	class := func(table string) string { return "to_regclass(" + c.dialect.QuoteText(c.dialect.Quote(table)) + ")" }
	const query = `SELECT 'x' FROM pg_class WHERE oid IN (%s) AND relfilenode = coalesce(pg_relation_filenode(oid), 0)`
	return fmt.Sprintf(query, xslices.Join(tables, ", ", class))
}
