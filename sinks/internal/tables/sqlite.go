package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// sqliteWriter writes row by row, which is as fast as large statements there: nothing goes over
// a network, and each text is prepared only once.
type sqliteWriter struct{ writerBase }

func (w *sqliteWriter) load(ctx context.Context, v *rules.View, keys []Row, read func(scanner) error) error {
	selected, own := w.loaded(v)
	return w.described(v).SelectSQLite(ctx, w.Conn, selected, own, cellsOf(keys), read)
}

func (w *sqliteWriter) delete(ctx context.Context, v *rules.View, rows []Row) error {
	return w.byKey(ctx, v, "DELETE FROM "+w.Dialect.Quote(w.Table(v)), nil, rows)
}

func (w *sqliteWriter) write(ctx context.Context, f *Folded) error {
	return f.each(ctx, w.update, w.insert, w.upsert)
}

func (w *sqliteWriter) update(ctx context.Context, v *rules.View, rows []Row) error {
	columns := columnsOf(v, rows[0])[v.Keys:]
	set := xslices.Join(columns, ", ", func(c int) string { return w.Dialect.Quote(v.Columns[c].Name) + " = ?" })
	return w.byKey(ctx, v, fmt.Sprintf("UPDATE %s SET %s", w.Dialect.Quote(w.Table(v)), set), columns, rows)
}

// byKey executes a statement for each row. head takes the values of columns.
func (w *sqliteWriter) byKey(ctx context.Context, v *rules.View, head string, columns []int, rows []Row) error {
	return w.described(v).ExecSQLite(ctx, w.Conn, head, columns, w.own(v), cellsOf(rows))
}

func (w *sqliteWriter) insert(ctx context.Context, v *rules.View, rows []Row) error {
	put := w.inserter(v, columnsOf(v, rows[0]), "")
	for _, r := range rows {
		if _, err := put(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

func (w *sqliteWriter) upsert(ctx context.Context, v *rules.View, rows []Row) error {
	columns := columnsOf(v, rows[0])
	put := w.inserter(v, columns, fmt.Sprintf(" ON CONFLICT (%s) %s", w.Dialect.List(w.primaryKey(v)...), w.changes(v, columns)))
	decimals := slices.ContainsFunc(columns, func(i int) bool { return mergesText(w.Dialect, &v.Columns[i]) })
	var rest []Row // with long decimals
	for _, r := range rows {
		if decimals && long(v, r) {
			rest = append(rest, r)
			continue
		}
		written, err := put(ctx, r)
		if err != nil {
			return err
		}
		if decimals && !written {
			rest = append(rest, r)
		}
	}
	if len(rest) == 0 {
		return nil
	}
	return w.upsertByReading(ctx, v, rest)
}

// inserter returns a function that inserts some columns of a row. conflict ends the statement.
func (w *sqliteWriter) inserter(v *rules.View, columns []int, conflict string) func(context.Context, Row) (written bool, err error) {
	names := w.names(v, columns)
	query := fmt.Sprintf("INSERT INTO %s (%s) VALUES (?%s)%s", w.Dialect.Quote(w.Table(v)), w.Dialect.List(names...), strings.Repeat(", ?", len(names)-1), conflict)
	args := make([]any, len(names))
	args[len(args)-1] = w.partition // replaced if the table does not have the column
	return func(ctx context.Context, r Row) (bool, error) {
		for i, c := range columns {
			args[i] = w.Dialect.Argument(r.Cells[c], &v.Columns[c].Type)
		}
		n, err := w.Affected(ctx, query, args...)
		return n > 0, err
	}
}
