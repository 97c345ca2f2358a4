package tables

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/plain"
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
	views, v := plain.Created(l.Show()), plain.View{SQL: query}
	if shown {
		views = views[len(l.Sink.Views):]
	}
	return plain.Bind(l.Dialect, schema, v.Reads(views), v)
}

// Definitions returns the SELECT of each view by its name, with none materialized. As with
// [Layout.Bind], the names in it mean this version and the SQL of the file.
func (l Layout) Definitions(schema string) map[string]string {
	return plain.Selects(l.Dialect, schema, plain.Created(l.Plain().Show()))
}

// Mentioned returns the names of the SQL views that a query may read, directly or through others.
func (l Layout) Mentioned(query string) []string {
	return sqlviews.Names(plain.View{SQL: query}.Reads(plain.Created(l.Show())))
}
