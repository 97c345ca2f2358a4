package service

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
	"github.com/waltz-log/waltz/internal/schema"
	"github.com/waltz-log/waltz/internal/sqltable"
)

// apply brings a batch into the tables, within one SQL transaction.
func (s *Service) apply(ctx context.Context, tx View, batch []*decoded) error {
	watch, now, err := s.pass(ctx, tx, batch)
	if err != nil {
		return err
	}
	if err := s.recordSpellings(ctx, tx, batch); err != nil {
		return err
	}
	k, known := &keeper{view: tx}, s.written.take(batch, now)
	if err := k.load(ctx, batch, known); err != nil {
		return err
	}
	for _, d := range batch {
		if err := k.change(d); err != nil {
			return applier.Quarantine(err)
		}
		if d.kind == nil || d.kind.apply == nil {
			continue
		}
		// Own SQL may read the rows, and must see the same wherever batches end.
		if err := k.flush(ctx); err != nil {
			return err
		}
		if err := d.kind.apply(s.tracer.within(ctx, &d.c), Tx{watch.view(tx, d.kind.header), d.c}, d.value); err != nil {
			return err
		}
	}
	if err := k.flush(ctx); err != nil {
		return err
	}
	s.written.keep(batch[0].c.Partition, known, k.all)
	return s.noteWatched(ctx, tx, watch)
}

// keeper folds the writes of a batch, so that each row is read once and written once.
type keeper struct {
	view  View
	rows  map[rowID]*keptRow
	all   []keptRow
	dirty []*keptRow
}

type keptRow struct {
	rowID
	row    rowtype.Row
	absent bool // the database is known not to have it
	read   bool // from the database, or from the written rows
	dirty  bool
}

// load reads the rows whose first write depends on them, unless they are known.
func (k *keeper) load(ctx context.Context, batch []*decoded, known *written) error {
	n := 0
	for _, d := range batch {
		n += len(d.writes)
	}
	if n == 0 {
		return nil
	}
	k.rows = make(map[rowID]*keptRow, n)
	k.all = make([]keptRow, 0, n)
	needed := map[*subject][]string{}
	for _, d := range batch {
		for i := range d.writes {
			w := &d.writes[i]
			if k.rows[w.id()] != nil {
				continue
			}
			row, read := known.get(w.id())
			k.all = append(k.all, keptRow{rowID: w.id(), row: row, absent: read && row == rowtype.Missing, read: read || w.needs != needsNothing})
			if k.rows[w.id()] = &k.all[len(k.all)-1]; !read && w.needs != needsNothing {
				needed[w.of] = append(needed[w.of], w.key)
			}
		}
	}
	for of, keys := range needed {
		rows, err := of.table.load(ctx, k.view, keys)
		if err != nil {
			return err
		}
		for _, key := range keys {
			r := k.rows[rowID{of, key}]
			r.row = rows[key]
			r.absent = r.row == rowtype.Missing
		}
	}
	return nil
}

func (k *keeper) change(d *decoded) (err error) {
	if d.failed != nil {
		return d.failed
	}
	for i := range d.writes {
		r := k.rows[d.writes[i].id()]
		if r.row, err = d.writes[i].apply(r.row); err != nil {
			return err
		}
		if !r.dirty {
			r.dirty, k.dirty = true, append(k.dirty, r)
		}
	}
	return nil
}

// flush writes the rows that have changed, table by table.
func (k *keeper) flush(ctx context.Context) error {
	for len(k.dirty) > 0 {
		t, others := k.dirty[0].of.table, k.dirty[:0]
		var deletes, inserts, puts [][]schema.Value
		cells := make([]schema.Value, 0, len(k.dirty)*len(t.rows.Columns))
		for _, r := range k.dirty {
			if r.of.table != t {
				others = append(others, r)
				continue
			}
			from := len(cells)
			cells = t.rows.Cells(cells, r.key, r.row)
			switch {
			case r.row == rowtype.Missing:
				deletes = append(deletes, cells[from:])
			case r.absent:
				inserts = append(inserts, cells[from:])
			default:
				puts = append(puts, cells[from:])
			}
			r.dirty, r.absent = false, r.row == rowtype.Missing
		}
		k.dirty = others
		if err := t.write(ctx, k.view, deletes, inserts, puts); err != nil {
			return fmt.Errorf("write the table %s: %w", t.name, err)
		}
	}
	return nil
}

// in returns the table as a database has it.
func (t *table) in(d sqltable.Dialect) *sqltable.Table {
	return &sqltable.Table{Dialect: d, Name: t.name, Columns: t.rows.Columns, Keys: t.rows.Keys, Indexes: t.rows.Indexes}
}

func (t *table) write(ctx context.Context, tx View, deletes, inserts, puts [][]schema.Value) (err error) {
	in, c := t.in(tx.dialect), conn{tx.sql}
	if len(deletes) > 0 {
		err = in.Delete(ctx, c, deletes)
	}
	if err == nil && len(inserts) > 0 {
		err = in.Insert(ctx, c, inserts)
	}
	if err == nil && len(puts) > 0 {
		err = in.Put(ctx, c, puts)
	}
	return err
}

// load reads the rows with some keys.
func (t *table) load(ctx context.Context, v View, keys []string) (map[string]rowtype.Row, error) {
	cells, wanted := make([]schema.Value, 0, len(keys)*t.rows.Keys), make([][]schema.Value, len(keys))
	for i, key := range keys {
		cells = t.rows.Cells(cells, key, rowtype.Missing)
		wanted[i] = cells[i*t.rows.Keys:]
	}
	rows := make(map[string]rowtype.Row, len(keys))
	err := t.in(v.dialect).Load(ctx, conn{v.sql}, wanted, func(cells []schema.Value) error {
		key, row := t.rows.OfCells(cells)
		rows[key] = row
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the table %s: %w", t.name, err)
	}
	return rows, nil
}

// conn makes a sqltable.Conn of an SQL.
type conn struct{ SQL }

func (c conn) Query(ctx context.Context, query string, args []any, read func(sqltable.Scanner) error) error {
	rows, err := c.SQL.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // Err has told
	if err := read(rows); err != nil {
		return err
	}
	return rows.Err()
}
