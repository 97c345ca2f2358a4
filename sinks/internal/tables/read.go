package tables

import (
	"database/sql"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/schema"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// text returns the expression that gives a column in the form of [rules.Value.Format], whatever
// the settings of the database are.
func (d Dialect) text(c *rules.Column) string {
	name := d.Quote(c.Name)
	switch {
	case c.Type.Kind == schema.Bytes && d == PostgreSQL:
		return "encode(" + name + ", 'hex')"
	case c.Type.Kind == schema.Bytes:
		return "CASE WHEN " + name + " IS NOT NULL THEN lower(hex(" + name + ")) END" // the hex of null is empty in SQLite
	case c.Type.Kind == schema.Timestamp && d == PostgreSQL:
		return withYearZero(name+" AT TIME ZONE 'UTC'", `-MM-DD"T"HH24:MI:SS.US"Z"`)
	case c.Type.Kind == schema.Timestamp && d == MySQL:
		return "DATE_FORMAT(" + name + ", '%Y-%m-%dT%H:%i:%s.%fZ')"
	case c.Type.Kind == schema.Date && d == PostgreSQL:
		return withYearZero(name, "-MM-DD")
	case c.Type.Kind == schema.Date && d == MySQL:
		return "DATE_FORMAT(" + name + ", '%Y-%m-%d')"
	case c.Type.Kind == schema.Bool && d != PostgreSQL:
		return "CASE " + name + " WHEN 0 THEN 'false' WHEN 1 THEN 'true' END"
	case c.Type.Kind == schema.Float64 && d == PostgreSQL: // its own text has fewer digits with extra_float_digits = 0
		return fmt.Sprintf("CASE WHEN abs(%s) < 'Infinity' THEN ltrim(to_char(%[1]s, '9.9999999999999999EEEE')) ELSE CAST(%[1]s AS text) END", name)
	case c.Type.Kind == schema.Float64 && d == SQLite: // database/sql writes all digits
		return name
	case d == MySQL:
		return "CAST(" + name + " AS CHAR)"
	}
	return "CAST(" + name + " AS text)"
}

// withYearZero formats a date or a time in PostgreSQL, which calls the year 0 the year 1 BC. format is
// what follows the year.
func withYearZero(value, format string) string {
	return fmt.Sprintf("CASE WHEN %s < '0001-01-01' THEN '0000' || to_char(%[1]s, '%[2]s') ELSE to_char(%[1]s, 'YYYY%[2]s') END", value, format)
}

// texts returns the expressions for all columns of a table.
func (d Dialect) texts(v *rules.View) string {
	all := make([]string, len(v.Columns))
	for i := range v.Columns {
		all[i] = d.text(&v.Columns[i])
	}
	return strings.Join(all, ", ")
}

// Select returns the query for all rows of a table of this version. The columns are text, and the rows
// are in the order of the key.
func (l Layout) Select(v *rules.View) string {
	order := make([]string, v.Keys)
	for i := range order {
		order[i] = l.Dialect.number(&v.Columns[i], "t.") // without t, PostgreSQL sorts by the text of the result
	}
	return fmt.Sprintf("SELECT %s FROM (%s) AS t ORDER BY %s", l.Dialect.texts(v), l.exact(v), strings.Join(order, ", "))
}

// scanner is a row of a query whose columns are text.
type scanner interface {
	Next() bool
	Scan(to ...any) error
	Err() error
}

// SelectUnsorted is like Select, but in any order.
func (l Layout) SelectUnsorted(v *rules.View) string {
	return fmt.Sprintf("SELECT %s FROM (%s) AS merged", l.Dialect.texts(v), l.exact(v))
}

// EachRow calls do for each row of a query from Select. The slice is used again for the
// next row.
func EachRow(v *rules.View, s scanner, do func(cells []rules.Value) error) error {
	texts := make([]sql.NullString, len(v.Columns))
	cells, to := make([]rules.Value, len(texts)), make([]any, len(texts))
	for i := range texts {
		to[i] = &texts[i]
	}
	for s.Next() {
		if err := s.Scan(to...); err != nil {
			return err
		}
		for i, t := range texts {
			cells[i] = schema.Null
			if !t.Valid {
				continue
			}
			var err error
			if cells[i], err = rules.Parse(t.String, &v.Columns[i].Type); err != nil {
				return fmt.Errorf("table %s, column %s: %w", v.Table, v.Columns[i].Name, err)
			}
		}
		if err := do(cells); err != nil {
			return err
		}
	}
	return s.Err()
}
