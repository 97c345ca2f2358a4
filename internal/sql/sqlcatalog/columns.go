package sqlcatalog

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Column is a column of a table or of a view.
type Column struct {
	Table, Name string
	Declared    string // its type as in CREATE TABLE, such as varchar(20)
	Type        string // the same, but for a domain its base type
	Base        string // Type in lower case, without a size, such as varchar
	Length      int    // of a string, in characters; 0 if there is no limit
	Digits      int    // of a decimal number, before its point; -1 if there is no limit
	Charset     string
	Collation   string // as in CREATE TABLE; "" if the type has none, and on SQLite
	CollationID string // the same without a schema and without quotes
	Folding     bool   // on PostgreSQL: the collation is not deterministic
	Enum        bool
	NotNull     bool
	HasDefault  bool // also if the database numbers or computes it
	Permanent   bool // on MySQL, from [Catalog.AllColumns]: a rollback does not undo changes of its table
}

// Unicode reports whether a column takes all characters, or is not for strings.
func (c *Column) Unicode() bool {
	return c.Charset == "" || c.Charset == "utf8mb4" || c.Charset == "UTF8"
}

// The queries for columns return the cells that [Catalog.columns] reads. One of them has a letter
// for each flag: Folding, Enum, NotNull and HasDefault.
const (
	postgresColumns = `
SELECT c.relname::text, a.attname::text, format_type(t.oid, m.size), format_type(t.oid, -1),
	CASE WHEN t.typname IN ('varchar', 'bpchar') AND m.size > 4 THEN m.size - 4 ELSE 0 END::text,
	CASE WHEN t.typname = 'numeric' AND m.size > 4 THEN greatest(0, ((m.size - 4) >> 16) - ((m.size - 4) & 65535)) ELSE -1 END::text,
	CASE WHEN o.oid IS NULL THEN '' ELSE current_setting('server_encoding') END,
	coalesce(o.collnamespace::regnamespace::text || '.' || quote_ident(o.collname), ''),
	concat(CASE WHEN NOT o.collisdeterministic THEN 'f' END, CASE WHEN t.typtype = 'e' THEN 'e' END,
		CASE WHEN a.attnotnull THEN 'n' END, CASE WHEN a.atthasdef OR a.attidentity <> '' THEN 'd' END),
	format_type(a.atttypid, a.atttypmod), coalesce(o.collname::text, '')
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
	JOIN pg_type d ON d.oid = a.atttypid JOIN pg_type t ON t.oid = CASE WHEN d.typtype = 'd' THEN d.typbasetype ELSE d.oid END
	CROSS JOIN LATERAL (SELECT greatest(a.atttypmod, d.typtypmod) AS size) m LEFT JOIN pg_collation o ON o.oid = a.attcollation
WHERE `

	mysqlColumns = `
SELECT c.table_name, c.column_name, c.column_type, c.data_type, COALESCE(c.character_maximum_length, 0),
	IF(c.data_type = 'decimal', c.numeric_precision - c.numeric_scale, -1), COALESCE(c.character_set_name, ''), COALESCE(c.collation_name, ''),
	CONCAT(IF(c.data_type IN ('enum', 'set'), 'e', ''), IF(c.is_nullable = 'NO', 'n', ''), IF(COALESCE(c.column_default, 'NULL') <> 'NULL' OR c.extra REGEXP 'auto_increment|GENERATED', 'd', '')),
	c.column_type, COALESCE(c.collation_name, '')
FROM information_schema.columns c WHERE `

	sqliteColumns = `
SELECT ?1, name, type, type, 0, -1, '', '', iif("notnull" OR pk > 0, 'n', '') || iif(dflt_value IS NULL AND hidden < 2, '', 'd'), type, ''
FROM pragma_table_xinfo(?1)`

	mysqlPermanent = `
SELECT t.table_name FROM information_schema.tables t JOIN information_schema.engines e ON e.engine = t.engine
WHERE t.table_schema = DATABASE() AND t.table_type = 'BASE TABLE' AND e.transactions <> 'YES'`
)

// AllColumns returns the columns of all tables that a query finds without a schema, except for those
// of Waltz. It is not for SQLite.
func (c Catalog) AllColumns(ctx context.Context) ([]Column, error) {
	if c.dialect == sqldialect.PostgreSQL {
		return c.columns(ctx, postgresColumns+`c.relkind IN ('r', 'p') AND c.relnamespace <> 'pg_catalog'::regnamespace AND pg_table_is_visible(c.oid) AND left(c.relname, 6) <> 'waltz_'`)
	}
	all, err := c.columns(ctx, mysqlColumns+`c.table_schema = DATABASE() AND LEFT(c.table_name, 6) <> 'waltz_'`)
	if err != nil {
		return nil, err
	}
	permanent, err := c.values(ctx, mysqlPermanent)
	for i := range all {
		all[i].Permanent = slices.Contains(permanent, all[i].Table)
	}
	return all, err
}

// Columns returns the columns of a table in their order, or none if there is no such table. schema
// may be "".
func (c Catalog) Columns(ctx context.Context, schema, table string) ([]Column, error) {
	switch {
	case c.dialect == sqldialect.SQLite:
		return c.columns(ctx, sqliteColumns, table)
	case c.dialect == sqldialect.PostgreSQL:
		const which = `c.oid = to_regclass(concat(quote_ident(nullif($1::text, '')) || '.', quote_ident($2::text))) ORDER BY a.attnum`
		return c.columns(ctx, postgresColumns+which, schema, table)
	case schema != "":
		return c.columns(ctx, mysqlColumns+`c.table_schema = ? AND c.table_name = ? ORDER BY c.ordinal_position`, schema, table)
	}
	return c.columns(ctx, mysqlColumns+`c.table_schema = DATABASE() AND c.table_name = ? ORDER BY c.ordinal_position`, table)
}

// SequenceColumns returns the columns of a table that the database numbers by itself, unless a statement sets them.
// On SQLite, that is an alias of the rowid, which is the only primary key without an index.
func (c Catalog) SequenceColumns(ctx context.Context, t TableName) ([]string, error) {
	if c.dialect == sqldialect.SQLite {
		return c.values(ctx, `SELECT name FROM pragma_table_info(?1) WHERE pk > 0 AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')`, t.Name)
	}
	return c.values(ctx, byDialect{
		sqldialect.PostgreSQL: `SELECT a.attname::text FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
			WHERE a.attrelid = to_regclass(quote_ident($1) || '.' || quote_ident($2)) AND (a.attidentity <> '' OR pg_get_expr(d.adbin, d.adrelid) LIKE '%nextval(%')`,
		sqldialect.MySQL: `SELECT column_name FROM information_schema.columns
			WHERE table_schema = ? AND table_name = ? AND (extra LIKE '%auto_increment%' OR column_default LIKE '%nextval(%')`,
	}[c.dialect], t.Schema, t.Name)
}

func (c Catalog) columns(ctx context.Context, query string, args ...any) ([]Column, error) {
	rows, err := c.strings(ctx, 11, query, args...)
	var all []Column
	for _, r := range rows {
		length, _ := strconv.Atoi(r[4]) // the query makes numbers
		digits, _ := strconv.Atoi(r[5])
		base := r[3]
		if !strings.Contains(base, `"`) {
			base = strings.ToLower(base)
		}
		all = append(all, Column{
			Table: r[0], Name: r[1], Declared: r[9], Type: r[2], Base: base, Length: length, Digits: digits,
			Charset: r[6], Collation: r[7], CollationID: r[10],
			Folding: strings.Contains(r[8], "f"), Enum: strings.Contains(r[8], "e"),
			NotNull: strings.Contains(r[8], "n"), HasDefault: strings.Contains(r[8], "d"),
		})
	}
	return all, err
}
