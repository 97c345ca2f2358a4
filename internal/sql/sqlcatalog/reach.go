package sqlcatalog

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// TableName is a table with its schema. On MariaDB and MySQL, that is the database.
type TableName struct{ Schema, Name string }

// ReachableTables returns the tables that a statement could name, in order: those of all schemas but the server's own.
// On MariaDB and MySQL, the user has a privilege on each. A partitioned or virtual table stands for its parts.
func (c Catalog) ReachableTables(ctx context.Context) ([]TableName, error) {
	rows, err := c.strings(ctx, 2, byDialect{
		sqldialect.SQLite: `SELECT schema, name FROM pragma_table_list WHERE schema = 'main' AND type IN ('table', 'virtual')
			AND substr(name, 1, 7) <> 'sqlite_' ORDER BY 2`,
		sqldialect.PostgreSQL: `SELECT n.nspname::text, c.relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
			WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND n.nspname <> 'information_schema' AND left(n.nspname, 3) <> 'pg_'
			AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e') ORDER BY 1, 2`,
		sqldialect.MySQL: `SELECT table_schema, table_name FROM information_schema.tables WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')
			AND table_schema NOT IN ('mysql', 'sys', 'performance_schema', 'information_schema') ORDER BY 1, 2`,
	}[c.dialect])

	var all []TableName
	for _, r := range rows {
		all = append(all, TableName{r[0], r[1]})
	}
	return all, err
}

// PrimaryKey returns the columns of a table's primary key, in any order.
func (c Catalog) PrimaryKey(ctx context.Context, t TableName) ([]string, error) {
	if c.dialect == sqldialect.SQLite {
		return c.values(ctx, `SELECT name FROM pragma_table_info(?) WHERE pk > 0`, t.Name)
	}
	return c.values(ctx, byDialect{
		sqldialect.PostgreSQL: `SELECT a.attname::text FROM pg_constraint k JOIN pg_attribute a ON a.attrelid = k.conrelid AND a.attnum = ANY (k.conkey)
			WHERE k.contype = 'p' AND k.conrelid = to_regclass(quote_ident($1) || '.' || quote_ident($2))`,
		sqldialect.MySQL: `SELECT column_name FROM information_schema.statistics WHERE table_schema = ? AND table_name = ? AND index_name = 'PRIMARY'`,
	}[c.dialect], t.Schema, t.Name)
}
