package sqltable

import (
	"database/sql"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// text returns the expression that gives a column in the form of [schema.Value.Format], whatever
// the settings of the database are.
func text(d sqldialect.Dialect, c *Column) string {
	name := d.Quote(c.Name)
	switch {
	case c.Type.Kind == schema.Native: // a cast to text would change some values, as those of char(n) and inet
		return fmt.Sprintf("CASE WHEN %s IS NOT NULL AND %s THEN format('%%s', %[1]s) END", name, nativeSettings)
	case c.Type.Kind == schema.Bytes && d == sqldialect.PostgreSQL:
		return "encode(" + name + ", 'hex')"
	case c.Type.Kind == schema.Bytes:
		return "CASE WHEN " + name + " IS NOT NULL THEN lower(hex(" + name + ")) END" // the hex of null is empty in SQLite
	case c.Type.Kind == schema.Timestamp && d == sqldialect.PostgreSQL:
		return withYearZero(name+" AT TIME ZONE 'UTC'", `-MM-DD"T"HH24:MI:SS.US"Z"`)
	case c.Type.Kind == schema.Timestamp && d == sqldialect.MySQL:
		return "DATE_FORMAT(" + name + ", '%Y-%m-%dT%H:%i:%s.%fZ')"
	case c.Type.Kind == schema.Date && d == sqldialect.PostgreSQL:
		return withYearZero(name, "-MM-DD")
	case c.Type.Kind == schema.Date && d == sqldialect.MySQL:
		return "DATE_FORMAT(" + name + ", '%Y-%m-%d')"
	case c.Type.Kind == schema.Bool && d != sqldialect.PostgreSQL:
		return "CASE " + name + " WHEN 0 THEN 'false' WHEN 1 THEN 'true' END"
	case c.Type.Kind == schema.Float64 && d == sqldialect.PostgreSQL: // its own text has fewer digits with extra_float_digits = 0
		return fmt.Sprintf("CASE WHEN abs(%s) < 'Infinity' THEN ltrim(to_char(%[1]s, '9.9999999999999999EEEE')) ELSE CAST(%[1]s AS text) END", name)
	case c.Type.Kind == schema.Float64 && d == sqldialect.SQLite: // database/sql writes all digits
		return name
	case d == sqldialect.MySQL:
		return "CAST(" + name + " AS CHAR)"
	}
	return "CAST(" + name + " AS text)"
}

// nativeSettings is a true condition that gives the rest of the transaction the settings of a
// [schema.NativeType]. The server evaluates it once.
const nativeSettings = `(SELECT set_config('TimeZone', 'UTC', true) || set_config('DateStyle', 'ISO', true) || set_config('IntervalStyle', 'postgres', true) ||
	set_config('extra_float_digits', '1', true) || set_config('bytea_output', 'hex', true)) IS NOT NULL`

// withYearZero formats a date or a time in PostgreSQL, which calls the year 0 the year 1 BC. format is
// what follows the year.
func withYearZero(value, format string) string {
	return fmt.Sprintf("CASE WHEN %s < '0001-01-01' THEN '0000' || to_char(%[1]s, '%[2]s') ELSE to_char(%[1]s, 'YYYY%[2]s') END", value, format)
}

// Texts returns the expressions that give all columns as text, for [Table.EachRow].
func (t *Table) Texts() string {
	all := make([]string, len(t.Columns))
	for i := range t.Columns {
		all[i] = text(t.Dialect, &t.Columns[i])
	}
	return strings.Join(all, ", ")
}

// nullText is the destination of one column.
type nullText struct{ sql.NullString }

// ScanBytes is what pgx calls instead of Scan. It saves an allocation.
func (n *nullText) ScanBytes(text []byte) error {
	n.String = string(text)
	n.Valid = text != nil
	return nil
}

// EachRow calls do for each row of a query that selects [Table.Texts]. parse is like [schema.ParseValue].
// The slice is used again for the next row.
func (t *Table) EachRow(s Scanner, parse func(string, *schema.Type) (schema.Value, error), do func(cells []schema.Value) error) error {
	texts := make([]nullText, len(t.Columns))
	cells, to := make([]schema.Value, len(texts)), make([]any, len(texts))
	for i := range texts {
		to[i] = &texts[i]
	}
	for s.Next() {
		if err := s.Scan(to...); err != nil {
			return err
		}
		for i, text := range texts {
			cells[i] = schema.Null
			if !text.Valid {
				continue
			}
			var err error
			if cells[i], err = parse(text.String, &t.Columns[i].Type); err != nil {
				return fmt.Errorf("table %s, column %s: %w", t.Name, t.Columns[i].Name, err)
			}
		}
		if err := do(cells); err != nil {
			return err
		}
	}
	return s.Err()
}
