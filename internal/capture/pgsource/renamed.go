package pgsource

import (
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
)

// confusable reports whether a query or the stream may have meant another column by the name of a column.
func confusable(was, now *capture.Table, number int) bool {
	old, current := was.Numbered(number).Name, now.Numbered(number).Name
	if old != current {
		return copying(was) || now.Column(old) != nil || slices.ContainsFunc(was.EverNamed(current), func(n int) bool { return n != number })
	}
	// The rows of a partition don't show that two columns have swapped their names for a while.
	touched := func(c capture.Column) bool {
		before := was.Numbered(c.Number)
		return before != nil && before.Type.SQL == c.Type.SQL && unexplained(columnIdentity(was, c.Number).Version, columnIdentity(now, c.Number).Version)
	}
	return now.Identity.Partitioned() && touched(*now.Numbered(number)) &&
		slices.ContainsFunc(now.Columns, func(c capture.Column) bool { return c.Number != number && touched(c) })
}

// copying reports whether a copy or a repair is reading a table by its names.
func copying(t *capture.Table) bool { return t.ID != 0 && !t.Copy.Ready || t.Repairs != nil }
