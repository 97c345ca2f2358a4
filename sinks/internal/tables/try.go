package tables

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Difference is a row that changes, as texts. A row that does not exist is nil.
type Difference struct {
	Table         string
	Columns       []string
	Before, After []string
}

// Try applies changes and returns the rows that they change. The caller rolls them back.
func (b Batch) Try(ctx context.Context, changes []rules.Change) ([]Difference, error) {
	b.dryRun = &watcher{rows: map[string]int{}}
	if err := b.Apply(ctx, changes); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(b.dryRun.all, func(d Difference) bool { return slices.Equal(d.Before, d.After) }), nil
}

// watcher collects the rows that change in tables and materialized views.
type watcher struct {
	all  []Difference
	rows map[string]int // by table and key: the index in all
}

// note notes a row as it is before or after a piece of the batch. A row that does not exist is nil,
// or is not noted.
func (w *watcher) note(table string, columns []string, key string, row []string, after bool) {
	key = table + " " + key
	i, known := w.rows[key]
	if !known {
		i = len(w.all)
		w.rows[key] = i
		w.all = append(w.all, Difference{Table: table, Columns: columns})
	}
	switch d := &w.all[i]; {
	case after:
		d.After = row
	case known: // an earlier piece has changed it, too
		d.After = nil
	default:
		d.Before = row
	}
}

// readTables notes the rows that some changes are for, as they are now.
func (w *watcher) readTables(ctx context.Context, l Layout, from writer, changes []rules.Change, after bool) error {
	entries := make([]*entry, len(changes))
	for _, v := range l.Sink.Views {
		f := &folder{Layout: l, view: v}
		f.collect(changes, entries)
		for _, e := range f.sorted {
			e.read = true
		}
		if err := f.load(loaderOf(ctx, from)); err != nil {
			return err
		}
		names := v.Names()
		for _, e := range f.sorted {
			var row []string
			for i := 0; e.exists() && i < len(e.Cells); i++ {
				if row = append(row, "null"); !e.Cells[i].Null {
					row[i] = e.Cells[i].Format(&v.Columns[i].Type)
				}
			}
			w.note(v.Table, names, string(appendKey(l.Dialect, nil, v, e.Cells)), row, after)
		}
	}
	return nil
}

// read notes rows of a materialized view.
func (w *watcher) read(v *ivm.View, after bool, rows scanner) error {
	cells, to := make([]sql.NullString, len(v.Columns)+v.Keys), make([]any, len(v.Columns)+v.Keys)
	for i := range cells {
		to[i] = &cells[i]
	}
	for rows.Next() {
		if err := rows.Scan(to...); err != nil {
			return err
		}
		row := make([]string, len(v.Columns))
		for i := range row {
			if row[i] = "null"; cells[i].Valid {
				row[i] = cells[i].String
			}
		}
		w.note(v.Name, v.Columns, fmt.Sprintf("%#v", cells[len(v.Columns):]), row, after)
	}
	return rows.Err()
}
