package sqltable

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// SelectSQLite selects something of the rows that have these keys. end follows the condition. It asks for
// 128, 16 or 1 keys at a time, so that there are only three texts to prepare.
func (t *Table) SelectSQLite(ctx context.Context, c Conn, selected, end string, keys [][]schema.Value, read func(Scanner) error) error {
	names, on := make([]string, t.Keys), make([]string, t.Keys)
	for i := range on {
		names[i] = fmt.Sprintf(`"key %d"`, i) // no column has a space in its name
		on[i] = t.Dialect.Quote(t.Columns[i].Name) + " = " + names[i]
	}
	key := places(t.Keys)
	var args []any
	for _, n := range []int{128, 16, 1} {
		if len(keys) < n {
			continue
		}
		query := fmt.Sprintf(`WITH "the keys" (%s) AS (VALUES %s) SELECT %s FROM "the keys" CROSS JOIN %s WHERE %s%s`,
			strings.Join(names, ", "), key+strings.Repeat(", "+key, n-1), selected, t.Dialect.Quote(t.Name), strings.Join(on, " AND "), end)
		for ; len(keys) >= n; keys = keys[n:] {
			args = t.AppendKeys(args[:0], keys[:n]...)
			if err := c.Query(ctx, query, args, read); err != nil {
				return err
			}
		}
	}
	return nil
}

// ExecSQLite executes an UPDATE or a DELETE for each row. head takes the values of columns, and end follows
// the condition for the key.
func (t *Table) ExecSQLite(ctx context.Context, c Conn, head string, columns []int, end string, rows [][]schema.Value) error {
	return t.execEach(ctx, c, head+" WHERE "+t.Where()+end, slices.Concat(columns, first(t.Keys)), rows)
}

// execEach writes row by row, which is as fast as large statements in SQLite: nothing goes over a
// network, and each text is prepared only once.
func (t *Table) execEach(ctx context.Context, c Conn, query string, columns []int, rows [][]schema.Value) error {
	var args []any
	for _, r := range rows {
		args = t.appendCells(args[:0], columns, r)
		if err := c.Exec(ctx, query, args...); err != nil {
			return err
		}
	}
	return nil
}
