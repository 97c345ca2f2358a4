package tables

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Select returns the query for all rows of a table of this version. The columns are text, and the rows
// are in the order of the key.
func (l Layout) Select(v *rules.View) string {
	order := make([]string, v.Keys)
	for i := range order {
		order[i] = asNumber(l.Dialect, &v.Columns[i], "t.") // without t, PostgreSQL sorts by the text of the result
	}
	return fmt.Sprintf("SELECT %s FROM (%s) AS t ORDER BY %s", l.described(v).Texts(), l.exact(v), strings.Join(order, ", "))
}

// scanner has the rows of a query.
type scanner = sqltable.Scanner

// SelectUnsorted is like Select, but in any order.
func (l Layout) SelectUnsorted(v *rules.View) string {
	return fmt.Sprintf("SELECT %s FROM (%s) AS merged", l.described(v).Texts(), l.exact(v))
}

// EachRow calls do for each row of a query from Select. The slice is used again for the
// next row.
func EachRow(v *rules.View, s scanner, do func(cells []rules.Value) error) error {
	return describe(sqldialect.SQLite, v.Table, v).EachRow(s, rules.Parse, do) // all dialects give the same texts
}

// Bind returns a query in which the names of the sink's tables mean this version, and those of its
// derived views mean the SQL of the file. shown says whether readers see this version anyway.
// schema is the schema that has the sink's views.
//
// It puts a common table expression in front for each name that the query needs. That takes no
// privilege and no lock, as a temporary view would.
func (l Layout) Bind(schema, query string, shown bool) string {
	views, v := l.SQLViews(), plain.View{SQL: query}
	if shown {
		views = views[len(l.Sink.Views):]
	}
	return plain.Bind(l.Dialect, schema, v.Reads(views), v)
}

// Definitions returns the SELECT of each view by its name, with none materialized. As with
// [Layout.Bind], the names in it mean this version and the SQL of the file.
func (l Layout) Definitions(schema string) map[string]string {
	return plain.Selects(l.Dialect, schema, l.Plain().SQLViews())
}

// Mentioned returns the names of the SQL views that a query may read, directly or through others.
func (l Layout) Mentioned(query string) []string {
	return sqlviews.Names(plain.View{SQL: query}.Reads(l.SQLViews()))
}

// read returns the SELECT that gives the rows of a table as readers see them.
func (l Layout) read(v *rules.View) string {
	if l.Dialect != sqldialect.SQLite {
		return l.exact(v)
	}
	columns := l.Dialect.QuoteAll(v.Names())
	for i := range v.Columns {
		if c := &v.Columns[i]; l.Dialect.KeepsText(&c.Type) {
			columns[i] = asNumber(l.Dialect, c, "") + " AS " + columns[i]
		}
	}
	return plain.TableSelect{Outputs: columns, Table: l.Dialect.Quote(l.Table(v))}.String()
}

// exact is like read, but leaves the decimals of SQLite as the texts that they are.
func (l Layout) exact(v *rules.View) string {
	d := l.Dialect
	if l.Spread(v) != rules.Split {
		return plain.TableSelect{Outputs: d.QuoteAll(v.Names()), Table: d.Quote(l.Table(v))}.String()
	}
	columns := d.QuoteAll(v.KeyNames())
	for _, c := range v.Columns[v.Keys:] {
		columns = append(columns, fmt.Sprintf("%s AS %s", merged(d, c), d.Quote(c.Name)))
	}
	return plain.TableSelect{Outputs: columns, Table: d.Quote(l.Table(v)), GroupBy: d.List(v.KeyNames()...)}.String()
}

// merged returns the expression that merges the values of all partitions.
func merged(d sqldialect.Dialect, c rules.Column) string {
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
	case whole && d == sqldialect.PostgreSQL: // the sum of bigint is numeric
		return sum + "::bigint"
	case whole && d == sqldialect.MySQL: // it is decimal here; CAST would hide an overflow
		return sum + " DIV 1"
	}
	return sum
}

// asNumber returns the expression by which a column is compared and sorted.
func asNumber(d sqldialect.Dialect, c *rules.Column, prefix string) string {
	return plain.AsNumber(d, prefix+d.Quote(c.Name), &c.Type)
}
