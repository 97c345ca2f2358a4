package tables

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/schema"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// keepsText reports whether a column has numbers as texts. SQLite has no decimals, so it keeps those as
// text that its integers can't hold. Its older tables have integers for all without a point, which take
// such texts, too.
func (d Dialect) keepsText(t *schema.Type) bool {
	return d == SQLite && t.Kind == schema.Decimal && (t.Scale > 0 || t.Digits > 18)
}

// number returns the expression by which a column is compared and sorted.
func (d Dialect) number(c *rules.Column, prefix string) string {
	name := prefix + d.Quote(c.Name)
	switch {
	case !d.keepsText(&c.Type):
		return name
	case c.Type.Scale > 0: // NUMERIC makes an integer of 10.00, and a quarter of that is 2
		return "CAST(" + name + " AS REAL)"
	}
	return "CAST(" + name + " AS NUMERIC)"
}

// keyLength is the length that MySQL is told for texts and bytes without one, where it needs one.
const keyLength = 255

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
	return l.Dialect.typeOf(l.limited(v, c, key))
}

// limited returns the type of a column, with a length if the database needs one.
func (l Layout) limited(v *rules.View, c *rules.Column, key bool) schema.Type {
	t := c.Type
	if (t.Kind == schema.Text || t.Kind == schema.Bytes) && t.Length == 0 && l.Dialect == MySQL && (key || c.Default != nil || v.Indexed(c.Name)) {
		t.Length = keyLength
	}
	return t
}

// accepts reports whether a table that the user has created may have this type for a column. It may
// be the one that an earlier release asked for.
func (l Layout) accepts(v *rules.View, c *rules.Column, key bool, found string) bool {
	stated := *c
	if c.Stated.Kind != 0 {
		stated.Type = c.Stated
	}
	wanted := []string{l.columnType(v, c, key), l.columnType(v, &stated, key)}
	if l.Dialect == SQLite && c.Type.Kind == schema.Decimal && c.Type.Scale == 0 {
		wanted = append(wanted, "INTEGER")
	}
	return slices.ContainsFunc(wanted, func(want string) bool { return l.Dialect.plain(want) == l.Dialect.plain(found) })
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
	case t.Kind == schema.Bytes && d == PostgreSQL:
		return "decode('" + text + "', 'hex')"
	case t.Kind == schema.Bytes:
		return "X'" + text + "'"
	case t.Kind == schema.Timestamp && d == MySQL:
		return d.quoteText(d.argument(v, t).(string))
	case t.Kind == schema.JSON && d == MySQL: // only an expression can be the default there
		return "(" + d.quoteText(text) + ")"
	case t.Number() && !d.keepsText(t) || t.Kind == schema.Bool:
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
	case d.keepsText(&t):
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

// read returns the SELECT that gives the rows of a table as readers see them.
func (l Layout) read(v *rules.View) string {
	if l.Dialect != SQLite {
		return l.exact(v)
	}
	columns := quotedAll(l.Dialect, v.Names())
	for i := range v.Columns {
		if c := &v.Columns[i]; l.Dialect.keepsText(&c.Type) {
			columns[i] = l.Dialect.number(c, "") + " AS " + columns[i]
		}
	}
	return fmt.Sprintf("SELECT %s FROM %s", strings.Join(columns, ", "), l.Dialect.Quote(l.Table(v)))
}

// exact is like read, but leaves the decimals of SQLite as the texts that they are.
func (l Layout) exact(v *rules.View) string {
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
	case whole && d == MySQL: // it is decimal here; CAST would hide an overflow
		return sum + " DIV 1"
	}
	return sum
}

// argument returns a value as the drivers for SQLite and MySQL take it.
func (d Dialect) argument(v rules.Value, t *schema.Type) any {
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
