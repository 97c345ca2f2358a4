// Package tables keeps the tables of a sink: it creates them, folds the changes of a batch into
// one for each row, and writes them with few statements.
//
// A table t of version 3 has the name t__v3. Readers use the SQL view t, which shows one
// version. So a new version can be built beside the old one, and readers never see an empty or
// mixed table.
package tables

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/schema"
)

// Dialect is a kind of database.
type Dialect int

// The dialects. MySQL is for MariaDB, too.
const (
	SQLite Dialect = iota
	PostgreSQL
	MySQL
)

// String returns the name of the database.
func (d Dialect) String() string { return []string{"SQLite", "PostgreSQL", "MySQL"}[d] }

// partitionColumn is the column with the partition that has written a row. Tables have it if
// several partitions write them, unless the rows are shared.
const partitionColumn = "waltz_partition"

// Layout says how the tables of a sink look in a database.
type Layout struct {
	Sink       *rules.Sink
	Dialect    Dialect
	Partitions int          // of the log
	External   bool         // the user creates the tables
	Meter      *rules.Meter // nil: nothing is measured
	Folds      *Folds       // nil: nothing is counted
}

// Spread returns how a table is spread over the partitions. With only one partition, there is
// nothing to spread.
func (l Layout) Spread(v *rules.View) rules.Spread {
	if l.Partitions == 1 || l.Dialect == SQLite && v.Spread == rules.Split { // SQLite has one writer at a time anyway
		return rules.Shared
	}
	return v.Spread
}

// mustRead reports whether rows must be read before they are changed, because the database can't
// calculate with a column. SQLite keeps decimals with a point as text.
func (l Layout) mustRead(v *rules.View) bool {
	return l.Dialect == SQLite && slices.ContainsFunc(v.Columns, func(c rules.Column) bool {
		return c.Type.Kind == schema.Decimal && c.Type.Scale > 0 && (c.Role == rules.RoleAdd || c.Role == rules.RoleMin || c.Role == rules.RoleMax)
	})
}

// Table returns the name of a table in the database.
func (l Layout) Table(v *rules.View) string { return fmt.Sprintf("%s__v%d", v.Table, l.Sink.Version) }

// Quote quotes a name.
func (d Dialect) Quote(name string) string {
	if d == MySQL {
		return "`" + name + "`"
	}
	return `"` + name + `"`
}

func (d Dialect) quoted(names ...string) string { return strings.Join(quotedAll(d, names), ", ") }

func quotedAll(d Dialect, names []string) []string {
	all := make([]string, len(names))
	for i, n := range names {
		all[i] = d.Quote(n)
	}
	return all
}

// Create returns the statements that create the tables, one after the other.
func (l Layout) Create() []string {
	var all []string
	for _, v := range l.Sink.Views {
		all = append(all, l.createTable(v))
		for i, columns := range v.Indexes {
			name := fmt.Sprintf("%s_%d", l.Table(v), i+1)
			all = append(all, fmt.Sprintf("CREATE INDEX %s ON %s (%s)", l.Dialect.Quote(name), l.Dialect.Quote(l.Table(v)), l.Dialect.quoted(columns...)))
		}
	}
	return all
}

func (l Layout) createTable(v *rules.View) string {
	var lines []string
	for i := range v.Columns {
		lines = append(lines, l.define(v, i))
	}
	key := v.KeyNames()
	if spread := l.Spread(v); spread != rules.Shared {
		lines = append(lines, fmt.Sprintf("%s %s NOT NULL", l.Dialect.Quote(partitionColumn), l.Dialect.typeOf(schema.Type{Kind: schema.Int32})))
		if spread == rules.Split {
			key = append(key, partitionColumn)
		}
	}
	lines = append(lines, fmt.Sprintf("PRIMARY KEY (%s)", l.Dialect.quoted(key...)))
	return fmt.Sprintf("CREATE TABLE %s (\n  %s\n)%s", l.Dialect.Quote(l.Table(v)), strings.Join(lines, ",\n  "), l.Dialect.tableOptions())
}

// collation compares texts byte by byte, with their spaces. MariaDB and MySQL have different names
// for it. Each of them reads only one of these comments.
const collation = "/*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */"

func (d Dialect) tableOptions() string {
	return []string{" STRICT, WITHOUT ROWID", "", " ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 " + collation}[d]
}

// define returns the definition of a column.
func (l Layout) define(v *rules.View, column int) string {
	c := &v.Columns[column]
	t := c.Type
	s := l.Dialect.Quote(c.Name) + " " + l.columnType(v, c, column < v.Keys)
	if t.Kind == schema.Text && l.Dialect == PostgreSQL {
		s += ` COLLATE "C"` // the same order as everywhere else
	}
	if !t.Null {
		s += " NOT NULL"
	}
	if c.Default != nil {
		s += " DEFAULT " + l.Dialect.literal(*c.Default, &t)
	}
	if l.Dialect == SQLite && t.Length > 0 { // so that a value that is too long is an error here, too
		s += fmt.Sprintf(" CHECK (length(%s) <= %d)", l.Dialect.Quote(c.Name), t.Length)
	}
	if l.Dialect == MySQL && c.Comment != "" {
		s += " COMMENT " + l.Dialect.quoteText(c.Comment)
	}
	return s
}

// columnType returns the type of a column, which may be one of the key.
func (l Layout) columnType(v *rules.View, c *rules.Column, key bool) string {
	t := c.Type
	if t.Kind == schema.Text && t.Length == 0 && l.Dialect == MySQL && (key || c.Default != nil || v.Indexed(c.Name)) {
		t.Length = 255 // MySQL needs a limit here
	}
	return l.Dialect.typeOf(t)
}

// quoteText returns a text as SQL.
func (d Dialect) quoteText(s string) string {
	s = strings.ReplaceAll(s, "'", "''")
	if d == MySQL {
		s = strings.ReplaceAll(s, `\`, `\\`)
	}
	return "'" + s + "'"
}

// literal returns a value as SQL.
func (d Dialect) literal(v rules.Value, t *schema.Type) string {
	text := v.Format(t)
	switch {
	case v.Null:
		return "NULL"
	case t.Kind == schema.Bool && d == SQLite:
		return fmt.Sprint(v.Int)
	case t.Number() || t.Kind == schema.Bool:
		return text
	}
	return d.quoteText(text)
}

// typeOf returns the name of a type in the database.
func (d Dialect) typeOf(t schema.Type) string {
	names, has := typeNames[t.Kind]
	if !has {
		panic("tables: no column can have type " + t.String())
	}
	name := names[d]
	switch {
	case t.Kind == schema.Decimal && d == SQLite && t.Scale > 0:
		return "TEXT"
	case t.Kind == schema.Decimal && d != SQLite:
		return fmt.Sprintf("%s(%d,%d)", name, t.Digits, t.Scale)
	case t.Length > 0 && t.Kind == schema.Text && d != SQLite:
		return fmt.Sprintf("varchar(%d)", t.Length)
	case t.Length > 0 && t.Kind == schema.Bytes && d == MySQL:
		return fmt.Sprintf("varbinary(%d)", t.Length)
	}
	return name
}

var typeNames = map[schema.Kind][3]string{
	schema.Int64:     {"INTEGER", "bigint", "bigint"},
	schema.Int32:     {"INTEGER", "integer", "int"},
	schema.Bool:      {"INTEGER", "boolean", "boolean"},
	schema.Text:      {"TEXT", "text", "longtext"},
	schema.Bytes:     {"BLOB", "bytea", "longblob"},
	schema.Decimal:   {"INTEGER", "numeric", "decimal"},
	schema.Date:      {"TEXT", "date", "date"},
	schema.Timestamp: {"TEXT", "timestamptz", "datetime(6)"},
	schema.UUID:      {"TEXT", "uuid", "char(36)"},
	schema.JSON:      {"TEXT", "jsonb", "json"},
	schema.Float64:   {"REAL", "double precision", "double"},
}

// Drop returns the statements that remove the tables of this version.
func (l Layout) Drop() []string {
	var all []string
	for i := len(l.Sink.Views) - 1; i >= 0; i-- {
		all = append(all, "DROP TABLE IF EXISTS "+l.Dialect.Quote(l.Table(l.Sink.Views[i])))
	}
	return all
}

// Show returns the statements that make the SQL views show this version.
func (l Layout) Show() []string {
	var all []string
	for i := len(l.Sink.Derived) - 1; i >= 0; i-- {
		all = append(all, "DROP VIEW IF EXISTS "+l.Dialect.Quote(l.Sink.Derived[i].Name))
	}
	for _, v := range l.Sink.Views {
		all = append(all, "DROP VIEW IF EXISTS "+l.Dialect.Quote(v.Table))
	}
	for _, v := range l.Sink.Views {
		all = append(all, fmt.Sprintf("CREATE VIEW %s AS %s", l.Dialect.Quote(v.Table), l.read(v)))
	}
	for _, d := range l.Sink.Derived {
		all = append(all, fmt.Sprintf("CREATE VIEW %s AS %s", l.Dialect.Quote(d.Name), d.SQL))
	}
	return all
}

// read returns the SELECT that gives the rows of a table as readers see them.
func (l Layout) read(v *rules.View) string {
	d := l.Dialect
	if l.Spread(v) != rules.Split {
		return fmt.Sprintf("SELECT %s FROM %s", d.quoted(v.Names()...), d.Quote(l.Table(v)))
	}
	columns := []string{d.quoted(v.KeyNames()...)}
	for _, c := range v.Columns[v.Keys:] {
		columns = append(columns, fmt.Sprintf("%s AS %s", d.merged(c), d.Quote(c.Name)))
	}
	return fmt.Sprintf("SELECT %s FROM %s GROUP BY %s", strings.Join(columns, ", "), d.Quote(l.Table(v)), columns[0])
}

// merged returns the expression that merges the values of all partitions.
func (d Dialect) merged(c rules.Column) string {
	name := d.Quote(c.Name)
	switch c.Role {
	case rules.RoleMin:
		return "MIN(" + name + ")"
	case rules.RoleMax:
		return "MAX(" + name + ")"
	}
	sum := "SUM(" + name + ")"
	whole := c.Type.Kind == schema.Int64 || c.Type.Kind == schema.Int32
	switch {
	case whole && d == PostgreSQL: // the sum of bigint is numeric
		return sum + "::bigint"
	case whole && d == MySQL: // it is decimal here
		return "CAST(" + sum + " AS SIGNED)"
	}
	return sum
}

// Explain says how the rows of a batch are written.
func (l Layout) Explain() string {
	switch l.Dialect {
	case PostgreSQL:
		return "one INSERT ... SELECT FROM unnest(...) ON CONFLICT for all rows of a batch"
	case MySQL:
		return "few INSERT ... ON DUPLICATE KEY UPDATE with many rows each, as large as the server accepts"
	}
	return "one prepared INSERT ... ON CONFLICT for each row of a batch"
}
