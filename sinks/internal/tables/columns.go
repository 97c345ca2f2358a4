package tables

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// columnType returns the type of a column in the database.
func (l Layout) columnType(v *rules.View, column int) string {
	return l.Dialect.TypeOf(l.described(v).Limited(column))
}

// typeStatements returns some statements of the native types that tables have, each once.
func typeStatements(views []*rules.View, of func(*schema.NativeType) []string) []string {
	var all []string
	for _, v := range views {
		for i := range v.Columns {
			if n := v.Columns[i].Type.Native; n != nil {
				all = append(all, of(n)...)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// looseKey reports whether keys with different texts can name one row, as 1.0 and 1.00 do. While a mirror is
// copied, a change can meet a row whose key has a later text. It does not matter which of them stays, because
// the change of the key follows, and replaces the row.
func looseKey(v *rules.View) bool {
	return slices.ContainsFunc(v.Columns[:v.Keys], func(c rules.Column) bool { return c.Type.Loose() })
}

// described returns a table as package sqltable knows it, without the column of the partition.
func (l Layout) described(v *rules.View) *sqltable.Table { return describe(l.Dialect, l.Table(v), v) }

func describe(d sqldialect.Dialect, name string, v *rules.View) *sqltable.Table {
	t := &sqltable.Table{Dialect: d, Name: name, Columns: make([]sqltable.Column, len(v.Columns)), Keys: v.Keys, Indexes: v.Indexes}
	for i := range v.Columns {
		c := &v.Columns[i]
		t.Columns[i] = sqltable.Column{Name: c.Name, Type: c.Type, Default: c.Default, Comment: c.Comment}
	}
	return t
}

// accepts reports whether a table that the user has created may have this type for a column. It may
// be the one that an earlier release asked for.
func (l Layout) accepts(v *rules.View, column int, found string) bool {
	c, stated := &v.Columns[column], l.described(v)
	if c.Stated.Kind != 0 {
		stated.Columns[column].Type = c.Stated
	}
	wanted := []string{l.columnType(v, column), l.Dialect.TypeOf(stated.Limited(column))}
	if l.Dialect == sqldialect.SQLite && c.Type.Kind == schema.Decimal && c.Type.Scale == 0 {
		wanted = append(wanted, "INTEGER")
	}
	return slices.ContainsFunc(wanted, func(want string) bool { return plainType(l.Dialect, want) == plainType(l.Dialect, found) })
}

// StandIn returns a query with the name and the columns of a table.
func (l Layout) StandIn(v *rules.View) plain.View {
	columns := []string{"0 AS " + partitionColumn}
	for i := range v.Columns {
		c := &v.Columns[i]
		null := plain.Null(l.Dialect, c.Type.Kind, l.columnType(v, i))
		columns = append(columns, null+" AS "+l.Dialect.Quote(c.Name))
	}
	return plain.View{Name: l.Table(v), SQL: "SELECT " + strings.Join(columns, ", ") + " LIMIT 0"} // MySQL would evaluate a row
}

// WrongColumns returns what is wrong with the columns of a table that the user has created.
func (l Layout) WrongColumns(v *rules.View, found map[string]sqlcatalog.Column) []string {
	wanted := *v
	if l.Spread(v) != rules.Shared {
		wanted.Columns = append(slices.Clone(v.Columns), rules.Column{Name: partitionColumn, Type: schema.Type{Kind: schema.Int32}})
	}
	var wrong []string
	for i := range wanted.Columns {
		c := &wanted.Columns[i]
		is, exists := found[c.Name]
		want := l.columnType(&wanted, i)
		switch {
		case !exists:
			wrong = append(wrong, "SINK040 there is no column "+c.Name)
		case !l.accepts(&wanted, i, is.Declared):
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has type %s, want %s", c.Name, is.Declared, want))
		case !c.Type.Null && !is.NotNull:
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s must be NOT NULL", c.Name))
		case c.Default != nil && !is.HasDefault:
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has no DEFAULT", c.Name))
		case c.Type.Kind == schema.Text && !slices.Contains(bytewise[l.Dialect], is.CollationID):
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has collation %s, want %s", c.Name, is.CollationID, strings.Join(bytewise[l.Dialect], " or ")))
		}
	}
	return wrong
}

// bytewise has the collations that compare texts byte by byte, with their spaces. In SQLite, only those
// of keys are known.
var bytewise = [3][]string{{""}, {"C", "POSIX"}, {"utf8mb4_nopad_bin", "utf8mb4_0900_bin"}}

var displayWidth = regexp.MustCompile(`^((?:big|tiny)?int)\(\d+\)$`)

// plainType returns a type in one of the forms in which databases write it.
func plainType(d sqldialect.Dialect, kind string) string {
	kind = displayWidth.ReplaceAllString(strings.ToLower(kind), "$1")
	kind = strings.ReplaceAll(kind, `"`, "") // of the type of an extension
	switch {
	case d == sqldialect.PostgreSQL && strings.HasPrefix(kind, "varchar"):
		return "character varying" + strings.TrimPrefix(kind, "varchar")
	case d == sqldialect.PostgreSQL && kind == "timestamptz":
		return "timestamp with time zone"
	case d == sqldialect.MySQL && kind == "boolean":
		return "tinyint"
	case d == sqldialect.MySQL && kind == "json": // MariaDB has no such type
		return "longtext"
	}
	return kind
}

// WrongKeys is like [Layout.WrongColumns], for the unique keys.
func (l Layout) WrongKeys(v *rules.View, keys [][]string) []string {
	want := l.primaryKey(v)
	slices.Sort(want)
	others := slices.DeleteFunc(slices.Clone(keys), func(key []string) bool { return slices.Equal(key, want) })
	switch {
	case len(others) == len(keys):
		return []string{fmt.Sprintf("SINK042 its primary key must be (%s)", strings.Join(want, ", "))}
	case len(others) > 0 && l.Dialect == sqldialect.MySQL: // the upserts of earlier releases would change the wrong row
		return []string{fmt.Sprintf("SINK042 it has another unique key (%s): on MySQL, the primary key must be the only one", strings.Join(others[0], ", "))}
	}
	return nil
}

// Limits returns what the database can't do for a table.
func (l Layout) Limits(v *rules.View) []sqltable.Limit {
	t := l.described(v)
	var all []sqltable.Limit
	for i := range v.Columns {
		all = append(all, t.ColumnLimits(i)...)
		if warning := l.inexact(&v.Columns[i]); warning != "" {
			all = append(all, sqltable.Limit{Text: warning})
		}
	}
	return append(all, t.SizeLimits(l.Spread(v) == rules.Split)...)
}

// inexact returns a warning if SQL does not read a column exactly, and otherwise "".
func (l Layout) inexact(c *rules.Column) string {
	switch t := &c.Type; {
	case l.Dialect != sqldialect.SQLite || t.Kind != schema.Decimal || t.Scale == 0:
	case len(l.Sink.Derived)+len(l.Sink.Verify) > 0:
		return fmt.Sprintf("SQL on SQLite reads the decimal %s as a floating-point number of %d digits, so its sums and products may be off in the last ones: round them there", c.Name, sqltable.FloatDigits)
	case t.Digits > sqltable.FloatDigits && c.Role != rules.RoleAdd:
		return fmt.Sprintf("SQL on SQLite reads only %d digits of the decimal %s: waltz sink export has all", sqltable.FloatDigits, c.Name)
	}
	return ""
}
