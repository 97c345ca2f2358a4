// Package unstorable keeps the list of a captured sink's values that SQLite or MySQL can't store, such as NaN.
//
// The mirror has a null for such a value, or lacks the row if the value is in its key. The same transaction adds an
// entry to the list, and a view fails while the list has an entry for a column that it reads. Materialized views
// are kept up to date meanwhile. So all views work again with the transaction that removes the last entry.
package unstorable

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Guard returns the SELECT of a view that fails while one of some columns has an entry. They are results of [Column].
func (l List) Guard(v plain.View, materialized bool, columns []string) string {
	if len(columns) == 0 {
		return v.SQL
	}
	if !materialized {
		v.SQL = "SELECT waltz_view.* FROM (" + v.SQL + "\n" + keepOrder(plain.Split(l.Dialect, v.SQL)) + ") AS waltz_view"
	}
	failure := "9223372036854775807 + view_reads_unstorable_value" // MySQL's error shows the column's name
	if l.Dialect == sqldialect.SQLite {
		failure = "json_extract('0', 'this view is broken: ' || reason)"
	}
	guard := fmt.Sprintf("SELECT max(%s) AS waltz_guard FROM %s WHERE %s", failure, l.Table(), l.ofColumns(columns...))
	return plain.Guarded(l.Dialect, v.SQL, guard, "waltz_values")
}

const noLimit = "LIMIT 9223372036854775807"

// keepOrder returns the clause without which a database ignores the order of a subquery.
func keepOrder(c plain.Clauses) string {
	if len(c.Order) == 0 || c.Limited {
		return ""
	}
	return noLimit
}

var (
	guardPattern = regexp.MustCompile(`waltz_guard (FROM \w+ WHERE (?:version = \d+ AND source_column IN \([^)]*\)(?: OR )?)+)\) AS waltz_`)
	viewPattern  = regexp.MustCompile(`(?s)^SELECT waltz_view\.\* .*? AS waltz_values \w+.JOIN \((.*)\n(?:` + noLimit + `)?\) AS waltz_view `)
)

// Check finds the entries that make one view fail. It is "" if there can be none.
type Check string

// Parse is the inverse of [List.Guard], for readers without the sink's file. A materialized view keeps its guard.
func Parse(guarded string) (query string, _ Check) {
	guard := guardPattern.FindStringSubmatch(guarded)
	if guard == nil {
		return guarded, ""
	}
	if view := viewPattern.FindStringSubmatch(guarded); view != nil {
		guarded = view[1]
	}
	return guarded, Check(guard[1])
}

// First returns reason, key and time of one entry. The reason is "" if the view works.
func (check Check) First(ctx context.Context, c sqltable.Conn) (e Entry, err error) {
	if check == "" {
		return e, nil
	}
	var since int64
	err = sqltable.First(ctx, c, "SELECT reason, row_key, since "+string(check)+" LIMIT 1", &e.Reason, &e.Key, &since)
	e.Since = time.UnixMilli(since).UTC()
	return e, err
}
