package sqldialect

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// TypeOf returns the name of a type in the database.
func (d Dialect) TypeOf(t schema.Type) string {
	if t.Kind == schema.Native && d == PostgreSQL {
		return t.Native.SQL
	}
	names, has := typeNames[t.Kind]
	if !has {
		panic("sqldialect: no column can have type " + t.String())
	}
	name := names[d]
	switch {
	case d.KeepsText(&t):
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

// KeepsText reports whether a column has numbers as texts. SQLite has no decimals, so it keeps those as
// text that its integers can't hold. Its older tables have integers for all without a point, which take
// such texts, too.
func (d Dialect) KeepsText(t *schema.Type) bool {
	return d == SQLite && t.Kind == schema.Decimal && (t.Scale > 0 || t.Digits > 18)
}

// QuoteText returns a text as SQL.
func (d Dialect) QuoteText(s string) string {
	s = strings.ReplaceAll(s, "'", "''")
	if d == MySQL {
		s = strings.ReplaceAll(s, `\`, `\\`)
	}
	return "'" + s + "'"
}

// Literal returns a value as SQL.
func (d Dialect) Literal(v schema.Value, t *schema.Type) string {
	text := v.Format(t)
	switch {
	case v.Null:
		return "NULL"
	case t.Kind == schema.Bool && d == SQLite:
		return fmt.Sprint(v.Int)
	case t.Kind == schema.Bytes && d == PostgreSQL:
		return "decode('" + text + "', 'hex')"
	case t.Kind == schema.Bytes:
		return "X'" + text + "'"
	case t.Kind == schema.Timestamp && d == MySQL:
		return d.QuoteText(d.Argument(v, t).(string))
	case t.Kind == schema.JSON && d == MySQL: // only an expression can be the default there
		return "(" + d.QuoteText(text) + ")"
	case t.Number() && !d.KeepsText(t) || t.Kind == schema.Bool:
		return text
	}
	return d.QuoteText(text)
}

// Argument returns a value as the drivers for SQLite and MySQL take it.
func (d Dialect) Argument(v schema.Value, t *schema.Type) any {
	switch {
	case v.Null:
		return nil
	case t.Kind == schema.Bytes:
		return []byte(v.Text)
	case t.Kind == schema.Float64:
		return v.Float()
	case t.Kind == schema.Int64, t.Kind == schema.Int32, t.Kind == schema.Bool:
		return v.Int
	case t.Kind == schema.Timestamp && d == MySQL:
		return strings.TrimSuffix(strings.Replace(v.Format(t), "T", " ", 1), "Z")
	}
	return v.Format(t)
}

// Collation compares texts byte by byte, with their spaces. MariaDB and MySQL have different names
// for it. Each of them reads only one of these comments.
const Collation = "/*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */"

// TableOptions returns the end of a CREATE TABLE.
func (d Dialect) TableOptions() string {
	return []string{" STRICT, WITHOUT ROWID", "", " ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 " + Collation}[d]
}

// ComparesBytes reports whether a collation of MySQL or MariaDB takes no two strings for equal. Most of those
// whose names end in _bin ignore trailing spaces.
func ComparesBytes(collation string) bool {
	return strings.HasSuffix(collation, "_nopad_bin") || strings.HasSuffix(collation, "_0900_bin")
}
