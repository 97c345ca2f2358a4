package tables

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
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
