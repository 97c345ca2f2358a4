package sqlcatalog

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Prefixed returns the tables and indexes whose names have a prefix, each with its table. On MariaDB and
// MySQL, the copy of a table has indexes with the same names. So it skips the indexes of the tables
// whose names begin with copies. Neither prefix may have a quote.
func (c Catalog) Prefixed(ctx context.Context, prefix, copies string) (map[string]string, error) {
	query := fmt.Sprintf(byDialect{
		sqldialect.SQLite: `SELECT name, tbl_name FROM sqlite_schema WHERE substr(name, 1, %[1]d) = '%[2]s'`,
		sqldialect.PostgreSQL: `SELECT c.relname::text, coalesce(t.relname, c.relname)::text FROM pg_class AS c
		 LEFT JOIN pg_index AS i ON i.indexrelid = c.oid LEFT JOIN pg_class AS t ON t.oid = i.indrelid
		 WHERE left(c.relname, %[1]d) = '%[2]s' AND pg_table_is_visible(c.oid) AND NOT coalesce(i.indisprimary, false)`,
		sqldialect.MySQL: `SELECT table_name, table_name FROM information_schema.tables WHERE table_schema = database() AND left(table_name, %[1]d) = '%[2]s'
		 UNION SELECT index_name, table_name FROM information_schema.statistics WHERE table_schema = database() AND left(index_name, %[1]d) = '%[2]s'
		 AND left(table_name, %[3]d) <> '%[4]s'`,
	}[c.dialect], len(prefix), prefix, len(copies), copies)
	rows, err := c.strings(ctx, 2, query)
	found := map[string]string{}
	for _, row := range rows {
		found[row[0]] = row[1]
	}
	return found, err
}
