package sqltable

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Limits of a statement for MySQL. They keep it far below the default of max_allowed_packet, even if each
// byte of its texts must be escaped.
const (
	namedRowsMax  = 100       // that it names by their keys
	listedRowsMax = 900       // if the key is one integer; from 1,000, MariaDB makes a table of the list
	mysqlCellsMax = 8192      // that it inserts
	mysqlBytesMax = 256 << 10 // of the texts that it writes
)

// anyOf returns a condition for the keys of n rows.
func (t *Table) anyOf(n int) string {
	one := t.Where()
	return "(" + one + strings.Repeat(" OR "+one, n-1) + ")"
}

// among returns a condition for some keys. If only their last column differs, it has a list, which the server
// plans faster. In a list, decimals would be compared as floats.
func (t *Table) among(keys [][]schema.Value) (condition string, args []any) {
	last := t.Keys - 1
	differs := func(key []schema.Value) bool { return !slices.Equal(key[:last], keys[0][:last]) }
	if t.Columns[last].Type.Kind == schema.Decimal || slices.ContainsFunc(keys, differs) {
		return t.anyOf(len(keys)), t.AppendKeys(nil, keys...)
	}
	args = t.appendCells(nil, first(last), keys[0])
	for _, key := range keys {
		args = t.appendCells(args, []int{last}, key)
	}
	names := t.Dialect.QuoteAll(t.names()[:t.Keys])
	return strings.Join(names, " = ? AND ") + " IN " + places(len(keys)), args
}

// SelectMySQL selects something of the rows that have these keys. end follows the condition.
func (t *Table) SelectMySQL(ctx context.Context, c Conn, selected, end string, keys [][]schema.Value, read func(Scanner) error) error {
	most := namedRowsMax
	if t.Keys == 1 && t.Columns[0].Type.Kind == schema.Int64 {
		most = listedRowsMax
	}
	for some := range slices.Chunk(keys, most) {
		condition, args := t.among(some)
		query := fmt.Sprintf("SELECT %s FROM %s WHERE %s%s", selected, t.Dialect.Quote(t.Name), condition, end)
		if err := c.Query(ctx, query, args, read); err != nil {
			return err
		}
	}
	return nil
}

// DeleteMySQL deletes the rows that have these keys. end follows the condition.
func (t *Table) DeleteMySQL(ctx context.Context, c Conn, end string, keys [][]schema.Value) error {
	for some := range slices.Chunk(keys, namedRowsMax) {
		query := fmt.Sprintf("DELETE FROM %s WHERE %s%s", t.Dialect.Quote(t.Name), t.anyOf(len(some)), end)
		if err := c.Exec(ctx, query, t.AppendKeys(nil, some...)...); err != nil {
			return err
		}
	}
	return nil
}

// UpdateMySQL sets some columns of rows. end follows the condition. It chooses the value of each row with
// CASE. A join with a table of values would compare texts in the collation of the connection.
func (t *Table) UpdateMySQL(ctx context.Context, c Conn, columns []int, end string, rows [][]schema.Value) error {
	when := " WHEN " + t.Where() + " THEN ?"
	for some := range chunks(rows, columns, namedRowsMax, mysqlBytesMax) {
		var args []any
		set := make([]string, len(columns))
		for i, column := range columns {
			set[i] = t.Dialect.Quote(t.Columns[column].Name) + " = CASE" + strings.Repeat(when, len(some)) + " END"
			for _, r := range some {
				args = t.appendCells(t.AppendKeys(args, r), columns[i:i+1], r)
			}
		}
		query := fmt.Sprintf("UPDATE %s SET %s WHERE %s%s", t.Dialect.Quote(t.Name), strings.Join(set, ", "), t.anyOf(len(some)), end)
		if err := c.Exec(ctx, query, t.AppendKeys(args, some...)...); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) insertMySQL(ctx context.Context, c Conn, head, conflict string, rows [][]schema.Value) error {
	columns, one := first(len(t.Columns)), places(len(t.Columns))
	var args []any
	for some := range chunks(rows, columns, mysqlCellsMax/len(columns), mysqlBytesMax) {
		args = args[:0]
		for _, r := range some {
			args = t.appendCells(args, columns, r)
		}
		if err := c.Exec(ctx, head+"VALUES "+one+strings.Repeat(", "+one, len(some)-1)+conflict, args...); err != nil {
			return err
		}
	}
	return nil
}
