package values

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/internal/tableuse"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Writes applies the changes of one SQL transaction. It writes each row once, at the end, unless something could notice
// that. Only one goroutine uses it.
type Writes struct {
	*Set
	// Loaded gets the rows as they were before the SQL transaction, also the missing ones. It may be nil.
	Loaded func(t *Table, rows map[string]rowtype.Row)
	// Singly makes it write after each transaction.
	Singly bool
	// Aside says that batches may change the same rows meanwhile, because this is a dry run.
	Aside bool

	attempt
}

// attempt is the state of one call of the handlers.
type attempt struct {
	ctx      context.Context // for its own statements
	conn     sqltable.Conn
	layout   *layout
	migrates bool // a migration may be running
	prompt   bool // it writes after each transaction
	suspect  bool // a trigger or a function has run, and may have written a value
	tables   []*rows
}

// rows are those of one table that the SQL transaction uses.
type rows struct {
	*Table
	tableLayout
	all    map[string]*row
	wanted []string // not loaded yet
	dirty  []string
}

type row struct {
	rowtype.Row
	stored        rowtype.Row // what its table must have
	loaded, dirty bool
}

// Watcher returns a watcher for the statements of the SQL transaction. next may be nil.
func (w *Writes) Watcher(next guard.Watcher) guard.Watcher {
	return func(ctx context.Context, text string, args []any) error {
		if !IsOwn(ctx) {
			if err := w.before(text, guard.IsPrepared(ctx)); err != nil {
				return err
			}
		}
		if next == nil {
			return nil
		}
		return next(ctx, text, args)
	}
}

// before lets a handler's statement see the tables as if nothing had been held back.
func (w *Writes) before(text string, prepared bool) error {
	s := w.layout.parse(text)
	if s.refusal != nil {
		return driver.WithClass(driver.ClassConfiguration, s.refusal)
	}
	runs := s.runs || w.layout.hidden && w.Singly
	if !s.reaches && !runs {
		return nil
	}
	w.prompt = w.prompt || prepared // its executions pass no watcher
	if err := w.flush(); err != nil || !runs {
		return err
	}
	return w.beforeOtherCode()
}

// beforeOtherCode loads all wanted rows, so that it can tell later whether that code has changed one.
func (w *Writes) beforeOtherCode() error {
	w.suspect = true
	for _, t := range w.tables {
		if err := w.loadWanted(t); err != nil {
			return err
		}
	}
	return nil
}

var errMigrates = driver.WithClass(driver.ClassRetry, errors.New("a migration may have begun during the batch"))

// Run calls the handlers, which get their writes with [WritesOf], and then writes the remaining rows.
func (w *Writes) Run(ctx context.Context, conn sqltable.Conn, handlers func(context.Context) error) error {
	known, steady := w.Lease.layout()
	w.attempt = attempt{ctx: own(ctx), conn: conn, layout: known, migrates: !steady}
	_, dialect := w.DB.Pool()
	w.prompt = w.Singly || w.migrates || known.hidden || dialect == sqldialect.SQLite // there, more statements cost little

	if err := handlers(WithReader(ctx, w)); err != nil {
		return err
	}
	if err := w.flush(); err != nil {
		return err
	}
	if _, still := w.Lease.layout(); steady && !still {
		return errMigrates
	}
	for i := 0; (w.suspect || known.hidden) && i < len(w.tables); i++ {
		t := w.tables[i]
		if err := w.confirm(t, slices.Collect(maps.Keys(t.all))); err != nil {
			return err
		}
	}
	return nil
}

// WritesOf returns the writes of a handler's context.
func WritesOf(ctx context.Context) *Writes {
	w, _ := ctx.Value(readerKey{}).(*Writes)
	return w
}

// Want says that some rows will be needed, so that they are loaded together.
func (w *Writes) Want(changes []Change) {
	for i := range changes {
		w.rowOf(&changes[i].Key)
	}
}

func (w *Writes) rowOf(k *Key) (*rows, *row) {
	t := w.rowsOf(k.Table)
	r := t.all[k.Text]
	if r == nil {
		r = &row{}
		t.all[k.Text] = r
		t.wanted = append(t.wanted, k.Text)
	}
	return t, r
}

func (w *Writes) rowsOf(table *Table) *rows {
	for _, t := range w.tables {
		if t.Table == table {
			return t
		}
	}
	t := &rows{Table: table, tableLayout: w.layout.tables[table], all: map[string]*row{}}
	w.tables = append(w.tables, t)
	return t
}

// loaded returns a row. If it is not loaded yet, all wanted rows of its table are.
func (w *Writes) loaded(k *Key) (*rows, *row, error) {
	t, r := w.rowOf(k)
	if r.loaded {
		return t, r, nil
	}
	return t, r, w.loadWanted(t)
}

func (w *Writes) loadWanted(t *rows) error {
	if len(t.wanted) == 0 {
		return nil
	}
	load := t.sql.Load
	if w.migrates || w.Aside { // otherwise the new row might overwrite what somebody else has made of the old one
		load = t.sql.LoadForUpdate
	}
	found, err := t.load(w.ctx, w.conn, t.wanted, load)
	if err != nil {
		return err
	}

	for _, key := range t.wanted {
		*t.all[key] = row{Row: found[key], stored: found[key], loaded: true}
		found[key] = t.all[key].Row
	}
	t.wanted = t.wanted[:0]
	if w.Loaded != nil {
		w.Loaded(t.Table, found)
	}
	return nil
}

// Get implements [Reader].
func (w *Writes) Get(_ context.Context, k Key) (rowtype.Row, error) {
	_, r, err := w.loaded(&k)
	if err != nil {
		return rowtype.Missing, err
	}
	return r.Row, nil
}

// Apply makes the changes of one transaction.
func (w *Writes) Apply(changes []Change) error {
	w.Want(changes)
	for i := range changes {
		if err := w.change(&changes[i]); err != nil {
			return err
		}
	}
	if w.prompt {
		return w.flush()
	}
	return nil
}

// change changes one row. If something could notice when that happens, it writes the earlier rows first, and then this one.
func (w *Writes) change(c *Change) error {
	t, r, err := w.loaded(&c.Key)
	if err != nil {
		return err
	}
	next, err := c.Next(r.Row)
	if err != nil {
		return err
	}

	existed, exists := r.Row != rowtype.Missing, next != rowtype.Missing
	noticed := t.watched || t.referred && existed != exists || t.wider && existed && !exists
	if noticed {
		if err := w.flush(); err != nil {
			return err
		}
	}

	r.Row = next
	if !r.dirty {
		r.dirty = true
		t.dirty = append(t.dirty, c.Text)
	}
	if !noticed {
		return nil
	}
	if t.watched {
		if err := w.beforeOtherCode(); err != nil {
			return err
		}
	}
	return w.flush()
}

// flush writes the rows that were held back. It need not wait for the database.
func (w *Writes) flush() error {
	for _, t := range w.tables {
		if w.suspect { // a write would hide what the other code has done
			if err := w.confirm(t, t.dirty); err != nil {
				return err
			}
		}
		if err := w.write(t); err != nil {
			return err
		}
	}
	return nil
}

func (w *Writes) write(t *rows) error {
	var deleted, updated, put [][]schema.Value
	for _, key := range t.dirty {
		r := t.all[key]
		switch cells := t.Type.Cells(nil, key, r.Row); {
		case r.Row == rowtype.Missing:
			deleted = append(deleted, cells)
		case r.stored != rowtype.Missing && (t.watched || t.numbered):
			updated = append(updated, cells)
		default:
			put = append(put, cells)
		}
		r.stored, r.dirty = r.Row, false
	}
	t.dirty = t.dirty[:0]

	for _, cells := range slices.Concat(updated, put) {
		if err := t.checkUncut(t.limits, cells); err != nil {
			return err
		}
	}
	if len(deleted) > 0 {
		if err := t.sql.Delete(w.ctx, w.conn, deleted); err != nil {
			return err
		}
	}
	if len(updated) > 0 {
		if err := t.sql.UpdateEach(w.ctx, w.conn, updated); err != nil {
			return err
		}
	}
	if len(put) > 0 {
		return t.sql.Put(w.ctx, w.conn, put)
	}
	return nil
}

// confirm returns an error unless a table has some rows as they were loaded or written.
func (w *Writes) confirm(t *rows, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	found, err := t.Load(w.ctx, w.conn, keys)
	differs := func(key string) bool {
		r := t.all[key]
		unlocked := w.Aside && r.stored == rowtype.Missing
		return r.loaded && !unlocked && found[key] != r.stored
	}
	if err != nil || !slices.ContainsFunc(keys, differs) {
		return err
	}
	if w.migrates {
		return errMigrates
	}
	text := fmt.Sprintf("a trigger, a function or an SQL view writes the value of the table %s, so decisions would miss that change: make it with the value's method On instead", t.Table.Table)
	return driver.WithClass(driver.ClassConfiguration, tableuse.Refusal(text))
}
