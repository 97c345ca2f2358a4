package tables

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// writer writes folded changes to one kind of database, within one SQL transaction.
type writer interface {
	sqltable.Conn
	// load calls read with the rows that have these keys, in the form of [writerBase.loaded].
	load(ctx context.Context, v *rules.View, keys []Row, read func(rows scanner) error) error
	delete(ctx context.Context, v *rules.View, rows []Row) error
	// write writes all but the deletes.
	write(ctx context.Context, f *Folded) error
}

// writerBase has the transaction of a [writer], and builds the SQL that the databases have in common.
type writerBase struct {
	Layout
	sqltable.Conn
	partition int32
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
func (w *writerBase) loaded(v *rules.View) (selected, condition string) {
	if w.Spread(v) != rules.Exclusive {
		return w.described(v).Texts() + ", 0", w.own(v)
	}
	return fmt.Sprintf("%s, CASE %s WHEN %d THEN 0 ELSE 1 END", w.described(v).Texts(), w.Dialect.Quote(partitionColumn), w.partition), ""
}

func loaderOf(ctx context.Context, w writer) loader {
	return func(v *rules.View, keys []Row, found func([]rules.Value, bool) error) error {
		return w.load(ctx, v, keys, func(rows scanner) error {
			owned := &ownedRows{scanner: rows}
			return EachRow(v, owned, func(cells []rules.Value) error { return found(cells, owned.foreign == 0) })
		})
	}
}

// ownedRows takes the last column off rows in the form of [writerBase.loaded].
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

// cellsOf returns the cells of rows.
func cellsOf(rows []Row) [][]rules.Value {
	return xslices.Map(rows, func(r Row) []rules.Value { return r.Cells })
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
func (w *writerBase) changes(v *rules.View, columns []int) string {
	table := w.Dialect.Quote(w.Table(v))
	least, greatest := "least", "greatest"
	if w.Dialect == sqldialect.SQLite { // min and max of two values are null there if one of them is
		least, greatest = "min", "max"
	}
	var all, conditions []string
	for _, i := range columns[v.Keys:] {
		c := &v.Columns[i]
		name := w.Dialect.Quote(c.Name)
		old, added := table+"."+name, "excluded."+name
		if mergesText(w.Dialect, c) {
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
	if w.Spread(v) == rules.Exclusive { // null is an error in this column
		name := w.Dialect.Quote(partitionColumn)
		if len(all) == 0 {
			return fmt.Sprintf("DO UPDATE SET %s = NULL WHERE %s.%[1]s <> excluded.%[1]s", name, table)
		}
		all = append(all, fmt.Sprintf("%s = CASE WHEN %s.%[1]s = excluded.%[1]s THEN excluded.%[1]s END", name, table))
	}
	if len(all) == 0 {
		return "DO NOTHING"
	}
	if v.Mirror() != nil {
		conditions = append(conditions, w.differs(table, w.names(v, columns[v.Keys:])))
	}
	set := "DO UPDATE SET " + strings.Join(all, ", ")
	if len(conditions) > 0 {
		set += " WHERE " + strings.Join(conditions, " AND ")
	}
	return set
}

// differs returns the condition that an upsert gives some columns other bytes. MySQL checks that by itself.
func (w *writerBase) differs(table string, names []string) string {
	row := func(of string) string {
		return "(" + of + "." + strings.Join(w.Dialect.QuoteAll(names), ", "+of+".") + ")"
	}
	if w.Dialect == sqldialect.SQLite {
		return row(table) + " IS NOT " + row("excluded")
	}
	return "record_image_ne(ROW" + row(table) + ", ROW" + row("excluded") + ")"
}

// names returns the names of columns, with the one of the partition if the table has it.
func (w *writerBase) names(v *rules.View, columns []int) []string {
	names := make([]string, 0, len(columns)+1)
	for _, i := range columns {
		names = append(names, v.Columns[i].Name)
	}
	if w.Spread(v) != rules.Shared {
		names = append(names, partitionColumn)
	}
	return names
}

// own returns a condition for the rows that a partition has written, if the table has a column for
// that. So a partition never changes the rows of another one.
func (w *writerBase) own(v *rules.View) string {
	if w.Spread(v) == rules.Shared {
		return ""
	}
	return fmt.Sprintf(" AND %s = %d", w.Dialect.Quote(partitionColumn), w.partition)
}
