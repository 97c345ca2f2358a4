package sqltable

import (
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Unnest returns the values of some columns as a table of PostgreSQL, and what to select from it.
func (t *Table) Unnest(columns []int, rows [][]schema.Value) (selected []string, from string, args []any) {
	selected, arrays, names, args := t.arrays(columns, rows)
	return selected, fmt.Sprintf("unnest(%s) AS u(%s)", strings.Join(arrays, ", "), strings.Join(names, ", ")), args
}

// UnnestOnce is like [Table.Unnest], for rows that are read once and joined with nothing. PostgreSQL then does not
// store each column first, which saves a quarter of the time of an INSERT.
func (t *Table) UnnestOnce(columns []int, rows [][]schema.Value) (selected []string, from string, args []any) {
	selected, arrays, names, args := t.arrays(columns, rows)
	return selected, fmt.Sprintf("(SELECT unnest(%s)) AS u(%s)", strings.Join(arrays, "), unnest("), strings.Join(names, ", ")), args
}

func (t *Table) arrays(columns []int, rows [][]schema.Value) (selected, arrays, names []string, args []any) {
	for n, i := range columns {
		kind := &t.Columns[i].Type
		array, cast := ArrayType(kind)
		args = append(args, Array(kind, rows, i))
		arrays = append(arrays, fmt.Sprintf("$%d::%s[]", n+1, array))
		names = append(names, fmt.Sprintf("c%d", n))
		selected = append(selected, fmt.Sprintf("c%d%s", n, cast))
	}
	return selected, arrays, names, args
}

// ArrayType returns the type in which values are sent to PostgreSQL, and the cast to the column's type.
func ArrayType(t *schema.Type) (array, cast string) {
	switch t.Kind {
	case schema.Int64, schema.Int32:
		return "bigint", ""
	case schema.Decimal:
		return "text", "::numeric"
	case schema.Bool:
		return "boolean", ""
	case schema.Float64:
		return "float8", ""
	case schema.Bytes:
		return "bytea", ""
	case schema.Date:
		return "date", ""
	case schema.Timestamp:
		return "timestamptz", ""
	case schema.UUID:
		return "text", "::uuid"
	case schema.JSON:
		return "text", "::jsonb"
	case schema.Native:
		if t.Native.Nondeterministic { // it decides which keys are equal
			return "text", "::" + t.Native.String()
		}
		return "text", "::" + t.Native.SQL
	}
	return "text", ""
}

// Array returns the values of a column as pgx takes them.
func Array(t *schema.Type, rows [][]schema.Value, column int) any {
	switch array, _ := ArrayType(t); array {
	case "bigint":
		return values(rows, column, func(v schema.Value) int64 { return v.Int })
	case "boolean":
		return values(rows, column, func(v schema.Value) bool { return v.Int != 0 })
	case "float8":
		return values(rows, column, schema.Value.Float)
	case "bytea":
		return values(rows, column, func(v schema.Value) []byte { return []byte(v.Text) })
	case "date":
		return values(rows, column, func(v schema.Value) time.Time { return time.Unix(v.Int*24*60*60, 0).UTC() })
	case "timestamptz":
		return values(rows, column, func(v schema.Value) time.Time { return time.UnixMicro(v.Int).UTC() })
	}
	return values(rows, column, func(v schema.Value) string { return v.Format(t) })
}

// values returns the values of a column as a slice of T, or of pointers to T if some are null.
func values[T any](rows [][]schema.Value, column int, value func(schema.Value) T) any {
	all, null := make([]T, len(rows)), false
	for i := range rows {
		all[i] = value(rows[i][column])
		null = null || rows[i][column].Null
	}
	if !null {
		return all
	}
	pointers := make([]*T, len(rows))
	for i := range rows {
		if !rows[i][column].Null {
			pointers[i] = &all[i]
		}
	}
	return pointers
}
