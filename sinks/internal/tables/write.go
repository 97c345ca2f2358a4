package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// executor runs statements within one SQL transaction.
type executor interface {
	query(ctx context.Context, query string, args []any, read func(rows scanner) error) error
	// exec returns the number of rows that a statement has written.
	exec(ctx context.Context, query string, args []any) (int64, error)
}

// writer writes folded changes to one kind of database, within one SQL transaction.
type writer interface {
	executor
	// load calls read with the rows that have these keys, in the form of [Layout.loaded].
	load(ctx context.Context, v *rules.View, keys []Row, read func(rows scanner) error) error
	delete(ctx context.Context, v *rules.View, rows []Row) error
	// write writes all but the deletes.
	write(ctx context.Context, f *Folded) error
}

// apply folds changes and writes them, also to the materialized views. A dry run has a watcher.
func (l Layout) apply(ctx context.Context, w writer, changes []rules.Change, dryRun *watcher) error {
	if len(changes) == 0 {
		return nil
	}
	p, err := l.program(ctx, conn{w})
	if err != nil {
		return err
	}
	all := pieces{Layout: l, w: w}
	all.watched = func(v *rules.View) bool {
		if p == nil {
			return dryRun != nil
		}
		_, read := p.Reads[l.Table(v)]
		return read || l.External || dryRun != nil
	}
	all.write = func(piece []rules.Change) error {
		if dryRun == nil {
			return l.applyPiece(ctx, w, p, piece, nil)
		}
		if err := dryRun.readTables(ctx, l, w, piece, false); err != nil {
			return err
		}
		if err := l.applyPiece(ctx, w, p, piece, dryRun); err != nil {
			return err
		}
		return dryRun.readTables(ctx, l, w, piece, true)
	}
	return all.run(ctx, changes)
}

// applyPiece applies changes that concern one row each. p is nil without materialized views.
func (l Layout) applyPiece(ctx context.Context, w writer, p *upkeep.Program, changes []rules.Change, dryRun *watcher) error {
	write := func() error {
		parts, err := l.parts(ctx, w, changes, p)
		for _, part := range parts {
			if err == nil {
				err = l.applyPart(ctx, w, part)
			}
		}
		return err
	}
	if p == nil {
		return write()
	}
	known, err := l.upsertEffects(ctx, w, p, changes)
	if err != nil {
		return err
	}
	b := l.batch(conn{w}, p, changes, known)
	if dryRun == nil {
		return l.Keeper.Apply(ctx, b, write)
	}
	b.Watch = dryRun.read
	b.Broken, err = l.store().BrokenIn(ctx, b.Conn, p.Plan)
	if err != nil {
		return err
	}
	return b.Run(ctx, write)
}

func (l Layout) applyPart(ctx context.Context, w writer, changes []rules.Change) error {
	begin := time.Now()
	all, err := Fold(l, changes, loaderOf(ctx, w))
	if l.Meter != nil {
		l.Meter.Fold.Add(int64(time.Since(begin)))
	}
	if err != nil {
		return err
	}
	for _, f := range slices.Backward(all) { // for foreign keys
		if len(f.Deletes) > 0 {
			if err := w.delete(ctx, f.View, f.Deletes); err != nil {
				return l.blame(f.View, changes, err)
			}
		}
	}
	for i := range all {
		if err := w.write(ctx, &all[i]); err != nil {
			return l.blame(all[i].View, changes, err)
		}
	}
	return nil
}

// statement writes rows that have values for the same columns.
type statement func(ctx context.Context, v *rules.View, rows []Row) error

// each calls the statements for all but the deletes.
func (f *Folded) each(ctx context.Context, update, insert, upsert statement) (err error) {
	run := func(s statement, lists ...[]Row) {
		for _, rows := range lists {
			if err == nil && len(rows) > 0 {
				err = s(ctx, f.View, rows)
			}
		}
	}
	run(update, f.Updates...)
	run(insert, f.Inserts)
	run(upsert, f.Upserts...)
	return err
}

// loaded returns what is selected of a row that a partition reads: the columns as text, and a number
// that is 1 if the row belongs to another partition. condition leaves out the rows which
// other partitions have for themselves.
func (l Layout) loaded(v *rules.View, partition int32) (selected, condition string) {
	if l.Spread(v) != rules.Exclusive {
		return l.described(v).Texts() + ", 0", l.own(v, partition)
	}
	return fmt.Sprintf("%s, CASE %s WHEN %d THEN 0 ELSE 1 END", l.described(v).Texts(), l.Dialect.Quote(partitionColumn), partition), ""
}

func loaderOf(ctx context.Context, w writer) loader {
	return func(v *rules.View, keys []Row, found func([]rules.Value, bool) error) error {
		return w.load(ctx, v, keys, func(rows scanner) error {
			owned := &ownedRows{scanner: rows}
			return EachRow(v, owned, func(cells []rules.Value) error { return found(cells, owned.foreign == 0) })
		})
	}
}

// ownedRows takes the last column off rows in the form of [Layout.loaded].
type ownedRows struct {
	scanner
	foreign int64
	to      []any
}

// Scan implements scanner.
func (o *ownedRows) Scan(to ...any) error {
	o.to = append(append(o.to[:0], to...), &o.foreign)
	return o.scanner.Scan(o.to...)
}

// inTx is an [executor] of database/sql.
type inTx struct{ db sqltable.Handle }

func (t inTx) query(ctx context.Context, query string, args []any, read func(scanner) error) error {
	return sqltable.Standard(t.db).Query(ctx, query, args, read)
}

func (t inTx) exec(ctx context.Context, query string, args []any) (int64, error) {
	result, err := t.db.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// conn makes a [sqltable.Conn] of an executor.
type conn struct{ executor }

// Exec implements sqltable.Conn.
func (c conn) Exec(ctx context.Context, query string, args ...any) error {
	_, err := c.exec(ctx, query, args)
	return err
}

// Affected implements sqltable.Conn.
func (c conn) Affected(ctx context.Context, query string, args ...any) (int64, error) {
	return c.exec(ctx, query, args)
}

// Query implements sqltable.Conn.
func (c conn) Query(ctx context.Context, query string, args []any, read func(scanner) error) error {
	return c.query(ctx, query, args, read)
}

// cellsOf returns the cells of rows.
func cellsOf(rows []Row) [][]rules.Value {
	cells := make([][]rules.Value, len(rows))
	for i := range rows {
		cells[i] = rows[i].Cells
	}
	return cells
}

// columnsOf returns the indexes of the columns for which a row has values. Those of the key are
// always there.
func columnsOf(v *rules.View, row Row) []int {
	var columns []int
	for i := range v.Columns {
		if i < v.Keys || row.has(i) {
			columns = append(columns, i)
		}
	}
	return columns
}

// changes returns the SET part of an upsert in SQLite and PostgreSQL, where the new row has the
// name excluded.
func (l Layout) changes(v *rules.View, columns []int) string {
	table := l.Dialect.Quote(l.Table(v))
	least, greatest := "least", "greatest"
	if l.Dialect == sqldialect.SQLite { // min and max of two values are null there if one of them is
		least, greatest = "min", "max"
	}
	var all, conditions []string
	for _, i := range columns[v.Keys:] {
		c := &v.Columns[i]
		name := l.Dialect.Quote(c.Name)
		old, added := table+"."+name, "excluded."+name
		if mergesText(l.Dialect, c) {
			value, short := textChange(c, old, added)
			all, conditions = append(all, name+" = "+value), append(conditions, short)
			continue
		}
		switch c.Role {
		case rules.RoleOnce:
			continue
		case rules.RoleAdd:
			added = old + " + " + added
		case rules.RoleMin:
			added = fmt.Sprintf("%s(coalesce(%s, %s), coalesce(%[3]s, %[2]s))", least, old, added)
		case rules.RoleMax:
			added = fmt.Sprintf("%s(coalesce(%s, %s), coalesce(%[3]s, %[2]s))", greatest, old, added)
		}
		all = append(all, name+" = "+added)
	}
	if l.Spread(v) == rules.Exclusive { // null is an error in this column
		name := l.Dialect.Quote(partitionColumn)
		if len(all) == 0 {
			return fmt.Sprintf("DO UPDATE SET %s = NULL WHERE %s.%[1]s <> excluded.%[1]s", name, table)
		}
		all = append(all, fmt.Sprintf("%s = CASE WHEN %s.%[1]s = excluded.%[1]s THEN excluded.%[1]s END", name, table))
	}
	if len(all) == 0 {
		return "DO NOTHING"
	}
	set := "DO UPDATE SET " + strings.Join(all, ", ")
	if len(conditions) > 0 {
		set += " WHERE " + strings.Join(conditions, " AND ")
	}
	return set
}

// conflict returns the columns of the primary key.
func (l Layout) conflict(v *rules.View) string {
	key := v.KeyNames()
	if l.Spread(v) == rules.Split {
		key = append(key, partitionColumn)
	}
	return l.Dialect.List(key...)
}

// names returns the names of columns, with the one of the partition if the table has it.
func (l Layout) names(v *rules.View, columns []int) []string {
	names := make([]string, 0, len(columns)+1)
	for _, i := range columns {
		names = append(names, v.Columns[i].Name)
	}
	if l.Spread(v) != rules.Shared {
		names = append(names, partitionColumn)
	}
	return names
}

// own returns a condition for the rows that a partition has written, if the table has a column for
// that. So a partition never changes the rows of another one.
func (l Layout) own(v *rules.View, partition int32) string {
	if l.Spread(v) == rules.Shared {
		return ""
	}
	return fmt.Sprintf(" AND %s = %d", l.Dialect.Quote(partitionColumn), partition)
}
