package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// postgresWriter writes all rows of a table with one statement, which gets an array for each
// column.
type postgresWriter struct {
	writerBase
	queue func(ctx context.Context, query string, args ...any) error // need not wait for the answer
}

// given returns some columns of rows as a table k, with its arguments, and the condition that joins it
// with the table t. The columns begin with those of the key.
func (w *postgresWriter) given(v *rules.View, columns []int, rows []Row) (table, condition string, args []any) {
	selected, from, args := w.described(v).Unnest(columns, cellsOf(rows))
	var on []string
	for i, c := range columns {
		name := w.Dialect.Quote(v.Columns[c].Name)
		if selected[i] += " AS " + name; i < v.Keys {
			on = append(on, fmt.Sprintf("t.%s = k.%[1]s", name))
		}
	}
	return fmt.Sprintf("(SELECT %s FROM %s) AS k", strings.Join(selected, ", "), from), strings.Join(on, " AND "), args
}

func (w *postgresWriter) load(ctx context.Context, v *rules.View, keys []Row, read func(scanner) error) error {
	table, condition, args := w.given(v, columnsOf(v, Row{}), keys)
	selected, end := w.loaded(v)
	if w.contended(v) {
		end += " ORDER BY t." + strings.Join(w.Dialect.QuoteAll(v.KeyNames()), ", t.") + " FOR NO KEY UPDATE OF t"
	}
	return w.Query(ctx, fmt.Sprintf("SELECT %s FROM (SELECT t.* FROM %s AS t, %s WHERE %s%s) AS found", selected, w.Dialect.Quote(w.Table(v)), table, condition, end), args, read)
}

func (w *postgresWriter) delete(ctx context.Context, v *rules.View, rows []Row) error {
	table, condition, args := w.given(v, columnsOf(v, Row{}), rows)
	return w.Exec(ctx, fmt.Sprintf("DELETE FROM %s AS t USING %s WHERE %s%s", w.Dialect.Quote(w.Table(v)), table, condition, w.own(v)), args...)
}

// write waits for the answer to the last statement, so that an error is told with its table.
func (w *postgresWriter) write(ctx context.Context, f *Folded) error {
	left := len(f.Updates) + min(1, len(f.Inserts)) + len(f.Upserts)
	send := func(build func(*rules.View, []Row) (string, []any)) statement {
		return func(ctx context.Context, v *rules.View, rows []Row) error {
			query, args := build(v, rows)
			if left--; left > 0 {
				return w.queue(ctx, query, args...)
			}
			return w.Exec(ctx, query, args...)
		}
	}
	if looseKey(f.View) {
		return f.each(ctx, send(w.update), send(w.upsert), send(w.upsert))
	}
	return f.each(ctx, send(w.update), send(w.insert), send(w.upsert))
}

// postgresLoader writes mirrors whose rows are mostly new, and which no other transaction writes. It deletes the
// few that exist, and inserts all. That takes PostgreSQL half the time of ON CONFLICT.
type postgresLoader struct{ *postgresWriter }

func (w postgresLoader) write(ctx context.Context, f *Folded) error {
	// A trigger or a cascading foreign key, which has triggers too, would take the deletes for real ones.
	var watched bool
	table := w.Dialect.QuoteText(w.Dialect.Quote(w.Table(f.View)))
	if err := sqltable.First(ctx, w.Conn, "SELECT relhastriggers FROM pg_class WHERE oid = to_regclass("+table+")", &watched); err != nil {
		return err
	}
	if watched || looseKey(f.View) {
		return w.postgresWriter.write(ctx, f)
	}

	rest := *f
	rest.Upserts = nil
	for _, rows := range f.Upserts { // those of a mirror have all columns
		if err := w.described(f.View).Vacate(ctx, w.Conn, cellsOf(rows)); err != nil {
			return err
		}
		rest.Inserts = slices.Concat(rest.Inserts, rows)
	}
	return w.postgresWriter.write(ctx, &rest)
}

func (w *postgresWriter) update(v *rules.View, rows []Row) (query string, args []any) {
	columns := columnsOf(v, rows[0])
	table, condition, args := w.given(v, columns, rows)
	set := xslices.Join(columns[v.Keys:], ", ", func(c int) string { return fmt.Sprintf("%s = k.%[1]s", w.Dialect.Quote(v.Columns[c].Name)) })
	return fmt.Sprintf("UPDATE %s AS t SET %s FROM %s WHERE %s%s", w.Dialect.Quote(w.Table(v)), set, table, condition, w.own(v)), args
}

func (w *postgresWriter) upsert(v *rules.View, rows []Row) (query string, args []any) {
	query, args = w.insert(v, rows)
	return fmt.Sprintf("%s ON CONFLICT (%s) %s", query, w.Dialect.List(w.primaryKey(v)...), w.changes(v, columnsOf(v, rows[0]))), args
}

func (w *postgresWriter) insert(v *rules.View, rows []Row) (query string, args []any) {
	columns := columnsOf(v, rows[0])
	selected, from, args := w.described(v).UnnestOnce(columns, cellsOf(rows))
	if w.Spread(v) != rules.Shared {
		args = append(args, w.partition)
		selected = append(selected, fmt.Sprintf("$%d::integer", len(args)))
	}
	distinct := ""
	if looseKey(v) {
		distinct = "DISTINCT ON (" + strings.Join(selected[:v.Keys], ", ") + ") "
	}
	return fmt.Sprintf(
		"INSERT INTO %s (%s) SELECT %s%s FROM %s",
		w.Dialect.Quote(w.Table(v)), w.Dialect.List(w.names(v, columns)...), distinct, strings.Join(selected, ", "), from,
	), args
}

// postgresConn is a [sqltable.Conn] that waits for the answer to each statement.
type postgresConn struct{ tx *postgres.Tx }

func (c postgresConn) Query(ctx context.Context, query string, args []any, read func(scanner) error) error {
	rows, err := c.tx.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	return read(rows)
}

func (c postgresConn) Affected(ctx context.Context, query string, args ...any) (int64, error) {
	tag, err := c.tx.Exec(ctx, query, args...)
	return tag.RowsAffected(), err
}

func (c postgresConn) Exec(ctx context.Context, query string, args ...any) error {
	_, err := c.Affected(ctx, query, args...)
	return err
}
