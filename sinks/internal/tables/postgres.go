package tables

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/schema"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// postgresWriter writes all rows of a table with one statement, which gets an array for each
// column.
type postgresWriter struct {
	Layout
	tx        *postgres.Tx
	partition int32
}

// ApplyPostgreSQL writes the changes of one partition.
func (l Layout) ApplyPostgreSQL(ctx context.Context, tx *postgres.Tx, partition int32, changes []rules.Change) error {
	return l.apply(ctx, &postgresWriter{l, tx, partition}, changes, nil)
}

// TryPostgreSQL is like ApplyPostgreSQL, and returns the rows that change. The caller rolls them
// back.
func (l Layout) TryPostgreSQL(ctx context.Context, tx *postgres.Tx, partition int32, changes []rules.Change) ([]Difference, error) {
	return l.try(ctx, &postgresWriter{l, tx, partition}, changes)
}

// given returns some columns of rows as a table k, with its arguments, and the condition that joins it
// with the table t. The columns begin with those of the key.
func (w *postgresWriter) given(v *rules.View, columns []int, rows []Row) (table, condition string, args []any) {
	selected, from, args := unnest(v, columns, rows)
	var on []string
	for i, c := range columns {
		name := w.Dialect.Quote(v.Columns[c].Name)
		if selected[i] += " AS " + name; i < v.Keys {
			on = append(on, fmt.Sprintf("t.%s = k.%[1]s", name))
		}
	}
	return fmt.Sprintf("(SELECT %s FROM %s) AS k", strings.Join(selected, ", "), from), strings.Join(on, " AND "), args
}

func (w *postgresWriter) query(ctx context.Context, query string, args []any, read func(scanner) error) error {
	rows, err := w.tx.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	return read(rows)
}

func (w *postgresWriter) exec(ctx context.Context, query string, args []any) (int64, error) {
	tag, err := w.tx.Exec(ctx, query, args...)
	return tag.RowsAffected(), err
}

func (w *postgresWriter) load(ctx context.Context, v *rules.View, keys []Row, read func(scanner) error) error {
	table, condition, args := w.given(v, columnsOf(v, Row{}), keys)
	selected, end := w.loaded(v, w.partition)
	if w.contended(v) {
		end += " ORDER BY t." + strings.Join(quotedAll(w.Dialect, v.KeyNames()), ", t.") + " FOR NO KEY UPDATE OF t"
	}
	return w.query(ctx, fmt.Sprintf("SELECT %s FROM (SELECT t.* FROM %s AS t, %s WHERE %s%s) AS found", selected, w.Dialect.Quote(w.Table(v)), table, condition, end), args, read)
}

func (w *postgresWriter) delete(ctx context.Context, v *rules.View, rows []Row) error {
	table, condition, args := w.given(v, columnsOf(v, Row{}), rows)
	_, err := w.tx.Exec(ctx, fmt.Sprintf("DELETE FROM %s AS t USING %s WHERE %s%s", w.Dialect.Quote(w.Table(v)), table, condition, w.own(v, w.partition)), args...)
	return err
}

// write waits for the answer to the last statement, so that an error is told with its table.
func (w *postgresWriter) write(ctx context.Context, f *Folded) error {
	left := len(f.Updates) + min(1, len(f.Inserts)) + len(f.Upserts)
	send := func(build func(*rules.View, []Row) (string, []any)) statement {
		return func(ctx context.Context, v *rules.View, rows []Row) error {
			query, args := build(v, rows)
			if left--; left > 0 {
				return w.tx.Queue(ctx, query, args...)
			}
			_, err := w.tx.Exec(ctx, query, args...)
			return err
		}
	}
	return f.each(ctx, send(w.update), send(w.insert), send(w.upsert))
}

func (w *postgresWriter) update(v *rules.View, rows []Row) (query string, args []any) {
	columns := columnsOf(v, rows[0])
	table, condition, args := w.given(v, columns, rows)
	var set []string
	for _, c := range columns[v.Keys:] {
		set = append(set, fmt.Sprintf("%s = k.%[1]s", w.Dialect.Quote(v.Columns[c].Name)))
	}
	return fmt.Sprintf("UPDATE %s AS t SET %s FROM %s WHERE %s%s", w.Dialect.Quote(w.Table(v)), strings.Join(set, ", "), table, condition, w.own(v, w.partition)), args
}

func (w *postgresWriter) upsert(v *rules.View, rows []Row) (query string, args []any) {
	query, args = w.insert(v, rows)
	return fmt.Sprintf("%s ON CONFLICT (%s) %s", query, w.conflict(v), w.changes(v, columnsOf(v, rows[0]))), args
}

func (w *postgresWriter) insert(v *rules.View, rows []Row) (query string, args []any) {
	columns := columnsOf(v, rows[0])
	selected, from, args := unnest(v, columns, rows)
	if w.Spread(v) != rules.Shared {
		args = append(args, w.partition)
		selected = append(selected, fmt.Sprintf("$%d::integer", len(args)))
	}
	return fmt.Sprintf(
		"INSERT INTO %s (%s) SELECT %s FROM %s",
		w.Dialect.Quote(w.Table(v)), w.Dialect.quoted(w.names(v, columns)...), strings.Join(selected, ", "), from,
	), args
}

// unnest returns a table with the values of columns, and what to select from it.
func unnest(v *rules.View, columns []int, rows []Row) (selected []string, from string, args []any) {
	var arrays, names []string
	for n, i := range columns {
		t := &v.Columns[i].Type
		array, cast := arrayType(t)
		args = append(args, arrayOf(t, rows, i))
		arrays = append(arrays, fmt.Sprintf("$%d::%s[]", n+1, array))
		names = append(names, fmt.Sprintf("c%d", n))
		selected = append(selected, fmt.Sprintf("c%d%s", n, cast))
	}
	return selected, fmt.Sprintf("unnest(%s) AS u(%s)", strings.Join(arrays, ", "), strings.Join(names, ", ")), args
}

// arrayType returns the type in which values are sent, and the cast to the column's type.
func arrayType(t *schema.Type) (array, cast string) {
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
	}
	return "text", ""
}

// arrayOf returns the values of a column.
func arrayOf(t *schema.Type, rows []Row, column int) any {
	switch array, _ := arrayType(t); array {
	case "bigint":
		return values(rows, column, func(v rules.Value) int64 { return v.Int })
	case "boolean":
		return values(rows, column, func(v rules.Value) bool { return v.Int != 0 })
	case "float8":
		return values(rows, column, rules.Value.Float)
	case "bytea":
		return values(rows, column, func(v rules.Value) []byte { return []byte(v.Text) })
	case "date":
		return values(rows, column, func(v rules.Value) time.Time { return time.Unix(v.Int*24*60*60, 0).UTC() })
	case "timestamptz":
		return values(rows, column, func(v rules.Value) time.Time { return time.UnixMicro(v.Int).UTC() })
	}
	return values(rows, column, func(v rules.Value) string { return v.Format(t) })
}

// values returns the values of a column as a slice of T, or of pointers to T if some are null.
func values[T any](rows []Row, column int, value func(rules.Value) T) any {
	all, null := make([]T, len(rows)), false
	for i := range rows {
		all[i] = value(rows[i].Cells[column])
		null = null || rows[i].Cells[column].Null
	}
	if !null {
		return all
	}
	pointers := make([]*T, len(rows))
	for i := range rows {
		if !rows[i].Cells[column].Null {
			pointers[i] = &all[i]
		}
	}
	return pointers
}
