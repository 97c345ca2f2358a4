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
	// If a partition has an order of its own, its rows don't show that two columns have swapped their names for a while.
	own := columnIdentity(now, number)
	touched := func(c capture.ColumnIdentity) bool { return c.Version != columnIdentity(was, c.Number).Version }
	partner := func(c capture.ColumnIdentity) bool { return c.Number != number && c.Type == own.Type && touched(c) }
	return now.Identity.Reordered && touched(own) && slices.ContainsFunc(now.Identity.Columns, partner)
}

// copying reports whether a copy or a repair is reading a table by its names.
func copying(t *capture.Table) bool { return t.ID != 0 && !t.Copy.Ready || t.Repairs != nil }
