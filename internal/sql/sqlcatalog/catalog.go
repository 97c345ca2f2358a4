// Package sqlcatalog asks a database what it has: tables and views, their columns, collations and
// keys. It only reads, and links no driver.
//
// A name without a schema means what it means in a query on the same connection. MariaDB and MySQL
// hide a table from a user who has no privilege on it.
package sqlcatalog

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Catalog is the catalog of a database, as one connection sees it.
type Catalog struct {
	conn    sqltable.Conn
	dialect sqldialect.Dialect
}

// On returns the catalog behind a connection. It costs nothing.
func On(c sqltable.Conn, d sqldialect.Dialect) Catalog { return Catalog{c, d} }

// byDialect has a query for each dialect.
type byDialect [3]string

func (c Catalog) strings(ctx context.Context, columns int, query string, args ...any) ([][]string, error) {
	rows, err := sqltable.Strings(ctx, c.conn, columns, query, args...)
	if err != nil {
		return nil, fmt.Errorf("inspect the schema: %w", err)
	}
	return rows, nil
}

// values returns all values of a query with one column.
func (c Catalog) values(ctx context.Context, query string, args ...any) ([]string, error) {
	rows, err := c.strings(ctx, 1, query, args...)
	return slices.Concat(rows...), err
}

// value returns the first value of a query with one column, or "" if there are no rows.
func (c Catalog) value(ctx context.Context, query string, args ...any) (string, error) {
	rows, err := c.strings(ctx, 1, query, args...)
	if len(rows) == 0 {
		return "", err
	}
	return rows[0][0], nil
}

// Exists reports whether the database has a table, a view, or anything else that takes such a name.
func (c Catalog) Exists(ctx context.Context, name string) (bool, error) {
	rows, err := c.strings(ctx, 1, byDialect{
		sqldialect.SQLite:     `SELECT 'x' FROM sqlite_schema WHERE lower(name) = lower(?) AND type <> 'trigger'`,
		sqldialect.PostgreSQL: `SELECT 'x' WHERE to_regclass(quote_ident($1)) IS NOT NULL`,
		sqldialect.MySQL:      `SELECT 'x' FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?`,
	}[c.dialect], name)
	return len(rows) > 0, err
}

// Readable reports whether a table exists and the user may read it. Unlike a query that fails, it
// leaves no error in the server's log, and does not end a transaction. On MariaDB and MySQL, any
// privilege on the table is taken for that to read.
func (c Catalog) Readable(ctx context.Context, name string) (bool, error) {
	if c.dialect != sqldialect.PostgreSQL {
		return c.Exists(ctx, name)
	}
	rows, err := c.strings(ctx, 1, `SELECT 'x' WHERE has_table_privilege(to_regclass(quote_ident($1)), 'SELECT')`, name)
	return len(rows) > 0, err
}

// MissingUsage returns the GRANT that the user needs to find a table, or "". PostgreSQL silently skips
// a schema of the search path on which the user lacks USAGE.
func (c Catalog) MissingUsage(ctx context.Context, name string) (string, error) {
	if c.dialect != sqldialect.PostgreSQL {
		return "", nil
	}
	return c.value(ctx, `SELECT format('GRANT USAGE ON SCHEMA %I TO %I', n.nspname, current_user)
		FROM pg_namespace n JOIN pg_class t ON t.relnamespace = n.oid
		WHERE t.relname = $1 AND NOT has_schema_privilege(n.oid, 'USAGE')
		AND ARRAY[n.nspname::text, '"' || n.nspname || '"'] && regexp_split_to_array(current_setting('search_path'), ' *, *')`, name)
}

// Schema returns the schema in which new tables are created. On MariaDB and MySQL, that is the
// database. It is "" if there is none.
func (c Catalog) Schema(ctx context.Context) (string, error) {
	return c.value(ctx, byDialect{
		sqldialect.SQLite:     `SELECT 'main'`,
		sqldialect.PostgreSQL: `SELECT coalesce(current_schema()::text, '')`,
		sqldialect.MySQL:      `SELECT COALESCE(DATABASE(), '')`,
	}[c.dialect])
}

// Schemas returns the names of all schemas. On MariaDB and MySQL, they are the databases.
func (c Catalog) Schemas(ctx context.Context) ([]string, error) {
	return c.values(ctx, byDialect{
		sqldialect.SQLite:     `SELECT 'main'`,
		sqldialect.PostgreSQL: `SELECT nspname::text FROM pg_namespace`,
		sqldialect.MySQL:      `SELECT schema_name FROM information_schema.schemata`,
	}[c.dialect])
}

// Relation is a table or a view.
type Relation struct {
	Name string
	View bool
}

// Relations returns the tables and views of the [Catalog.Schema], by name.
func (c Catalog) Relations(ctx context.Context) ([]Relation, error) {
	rows, err := c.strings(ctx, 2, byDialect{
		sqldialect.SQLite: `SELECT name, type FROM sqlite_schema WHERE type IN ('table', 'view') AND substr(name, 1, 7) <> 'sqlite_'`,
		sqldialect.PostgreSQL: `SELECT c.relname::text, CASE c.relkind WHEN 'v' THEN 'view' ELSE 'table' END
			FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = current_schema() AND c.relkind IN ('r', 'p', 'v')`,
		sqldialect.MySQL: `SELECT table_name, LOWER(table_type) FROM information_schema.tables WHERE table_schema = DATABASE() AND table_type <> 'SEQUENCE'`,
	}[c.dialect])
	var all []Relation
	for _, r := range rows {
		all = append(all, Relation{Name: r[0], View: r[1] == "view"})
	}
	slices.SortFunc(all, func(a, b Relation) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// Sequences returns the sequences from which a table on PostgreSQL takes default values, as they are
// written in SQL. A user who inserts rows needs a privilege on them.
func (c Catalog) Sequences(ctx context.Context, table string) ([]string, error) {
	if c.dialect != sqldialect.PostgreSQL {
		return nil, nil
	}
	return c.values(ctx, `SELECT DISTINCT format('%s.%I', s.relnamespace::regnamespace, s.relname)
		FROM pg_attrdef a JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = a.oid AND d.refclassid = 'pg_class'::regclass
		JOIN pg_class s ON s.oid = d.refobjid AND s.relkind = 'S' WHERE a.adrelid = to_regclass(quote_ident($1)) ORDER BY 1`, table)
}

// ViewsOwnedBy returns the views of the current schema that a role of PostgreSQL owns.
func (c Catalog) ViewsOwnedBy(ctx context.Context, role string) ([]string, error) {
	return c.values(ctx, `SELECT viewname::text FROM pg_views WHERE schemaname = current_schema() AND viewowner = $1`, role)
}

// UniqueKeys returns the columns of each unique key of a table, in alphabetical order. The primary
// key is among them. A column that the key compares in another way has more than its name: a colon,
// and the collation or the length.
func (c Catalog) UniqueKeys(ctx context.Context, table string) ([][]string, error) {
	rows, err := c.strings(ctx, 1, byDialect{
		sqldialect.SQLite: `SELECT name FROM pragma_table_info(?1) WHERE pk > 0 AND type = 'INTEGER' AND (SELECT count(*) FROM pragma_table_info(?1) WHERE pk > 0) = 1
			UNION SELECT coalesce((SELECT group_concat(i.name || CASE i.coll WHEN 'BINARY' THEN '' ELSE ':' || i.coll END, ' ') FROM pragma_index_xinfo(l.name) AS i WHERE i.key = 1), '')
			FROM pragma_index_list(?1) AS l WHERE l."unique" AND NOT l.partial`,
		sqldialect.PostgreSQL: `SELECT coalesce((SELECT string_agg(a.attname, ' ') FROM pg_attribute AS a WHERE a.attrelid = i.indrelid AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1])), '')
			FROM pg_index AS i WHERE i.indrelid = to_regclass(quote_ident($1)) AND i.indisunique AND i.indpred IS NULL AND i.indexprs IS NULL`,
		sqldialect.MySQL: `SELECT coalesce(group_concat(concat(column_name, coalesce(concat(':', sub_part), '')) SEPARATOR ' '), '') FROM information_schema.statistics
			WHERE table_schema = database() AND table_name = ? AND non_unique = 0 GROUP BY index_name`,
	}[c.dialect], table)
	var all [][]string
	for _, r := range rows {
		all = append(all, slices.Sorted(slices.Values(strings.Fields(r[0]))))
	}
	return all, err
}

// Referrers returns the tables that have a foreign key to a table. Those of other schemas have the
// name of their schema in front.
func (c Catalog) Referrers(ctx context.Context, table string) ([]string, error) {
	return c.values(ctx, byDialect{
		sqldialect.SQLite: `SELECT DISTINCT t.name FROM sqlite_schema t, pragma_foreign_key_list(t.name) k
			WHERE t.type = 'table' AND lower(k."table") = lower(?)`,
		sqldialect.PostgreSQL: `SELECT DISTINCT concat(nullif(n.nspname, current_schema()) || '.', t.relname)
			FROM pg_constraint k JOIN pg_class t ON t.oid = k.conrelid JOIN pg_namespace n ON n.oid = t.relnamespace
			WHERE k.confrelid = to_regclass(quote_ident($1)) AND k.conparentid = 0`,
		sqldialect.MySQL: `SELECT DISTINCT IF(constraint_schema = DATABASE(), table_name, CONCAT(constraint_schema, '.', table_name))
			FROM information_schema.referential_constraints WHERE unique_constraint_schema = DATABASE() AND referenced_table_name = ?`,
	}[c.dialect], table)
}

// Identifier returns a name as SQL for people. PostgreSQL leaves out the quotes where it needs none.
func (c Catalog) Identifier(ctx context.Context, name string) (string, error) {
	if c.dialect != sqldialect.PostgreSQL {
		return c.dialect.Quote(name), nil
	}
	return c.value(ctx, `SELECT quote_ident($1)`, name)
}
