package tables

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Folded is all changes of a batch to one table, with at most one for each key. They are in the
// order of their keys, so that two partitions which write the same rows never wait for each
// other in a circle. Deletes comes first, then Inserts, then Upserts.
type Folded struct {
	View    *rules.View
	Deletes []Row
	Inserts []Row   // with a value for each column
	Upserts [][]Row // the rows of each list have values for the same columns
}

// Folds counts how many changes were folded into how many rows.
type Folds struct{ Changes, Rows atomic.Int64 }

// Row has the values of a row's columns.
type Row struct {
	Cells []rules.Value
	Has   uint64 // bit i is set if Cells[i] has a value
}

// has reports whether the row has a value for a column.
func (r *Row) has(column int) bool { return r.Has&(1<<column) != 0 }

// state says what is known about a row.
type state uint8

const (
	unknown  state = iota // nothing; the changes so far are in the row
	absent                // it does not exist
	existing              // the row has all values
)

// entry is a row that the batch changes.
type entry struct {
	Row
	state  state
	delete bool // the row must be deleted before it is written
	own    bool // Cells belong to the entry, and not to a change that may be applied again
}

// set changes the value of a column.
func (e *entry) set(column int, v rules.Value) {
	if !e.own {
		e.Cells, e.own = slices.Clone(e.Cells), true
	}
	e.Cells[column], e.Has = v, e.Has|1<<column
}

// folder folds the changes of one table.
type folder struct {
	view *rules.View
	read bool // each row is read before it is changed
	rows map[string]*entry
	key  []byte // of the last change
}

// loader returns the rows with these keys that exist.
type loader func(v *rules.View, keys []Row) ([]Row, error)

// Fold folds the changes of a batch. Most changes don't depend on the row as it is. For the
// others, Fold reads the rows with load.
func Fold(l Layout, changes []rules.Change, load loader) ([]Folded, error) {
	all := make([]Folded, 0, len(l.Sink.Views))
	rows := 0
	for _, v := range l.Sink.Views {
		f := &folder{view: v, read: l.mustRead(v), rows: make(map[string]*entry)}
		if err := f.load(changes, load); err != nil {
			return nil, err
		}
		for i := range changes {
			if changes[i].View != v {
				continue
			}
			if err := f.add(&changes[i]); err != nil {
				return nil, err
			}
		}
		if len(f.rows) > 0 {
			all = append(all, f.folded())
		}
		rows += len(f.rows)
	}
	if l.Folds != nil {
		l.Folds.Changes.Add(int64(len(changes)))
		l.Folds.Rows.Add(int64(rows))
	}
	return all, nil
}

// load reads the rows on whose values a change depends.
func (f *folder) load(changes []rules.Change, load loader) error {
	var keys []Row
	for i := range changes {
		c := &changes[i]
		if c.View != f.view || !f.read && !c.NeedsRow() {
			continue
		}
		if f.find(c) == nil {
			keys = append(keys, Row{Cells: c.Cells})
			f.rows[string(f.key)] = &entry{Row: Row{Cells: c.Cells}, state: absent}
		}
	}
	if len(keys) == 0 {
		return nil
	}
	f.sort(keys)
	rows, err := load(f.view, keys)
	if err != nil {
		return err
	}
	for _, r := range rows {
		f.encode(r.Cells)
		e := f.rows[string(f.key)]
		if e == nil {
			return fmt.Errorf("table %s: the database takes two different keys for equal", f.view.Table)
		}
		e.Row, e.state, e.delete, e.own = r, existing, true, true
	}
	return nil
}

// find returns the row that a change belongs to, or nil.
func (f *folder) find(c *rules.Change) *entry {
	f.encode(c.Cells)
	return f.rows[string(f.key)]
}

// encode stores the key of a row in f.key.
func (f *folder) encode(cells []rules.Value) {
	f.key = f.key[:0]
	for _, v := range cells[:f.view.Keys] {
		f.key = binary.AppendVarint(f.key, v.Int)
		f.key = binary.AppendUvarint(f.key, uint64(len(v.Text)))
		f.key = append(f.key, v.Text...)
	}
}

// add applies a change to the row as far as it is known.
func (f *folder) add(c *rules.Change) error {
	if c.Err != nil {
		return c.Err
	}
	e := f.find(c)
	if e == nil {
		e = &entry{}
		f.rows[string(f.key)] = e
		if c.Op() == rules.Upsert {
			e.Row = Row{c.Cells, c.Has}
			return nil
		}
		e.Cells = c.Cells
	}
	if err := f.check(c, e); err != nil {
		return err
	}
	switch {
	case c.Op() == rules.Delete:
		e.state, e.delete = absent, true
		return nil
	case e.state == absent:
		f.make(c, e)
		return nil
	case c.Op() == rules.Insert && e.Has == 0:
		f.make(c, e) // if the row exists, the database reports that
		return nil
	}
	return f.merge(c, e)
}

// check returns an error if the row is not what the change needs.
func (f *folder) check(c *rules.Change, e *entry) error {
	fail := func(code, text string) error {
		return &rules.Error{Code: code, Rule: f.view.Table + "/" + c.Rule.Name, Err: errors.New(text)}
	}
	switch {
	case c.Op() == rules.Insert && (e.state == existing || e.Has != 0 && e.state != absent):
		return fail(rules.CodeExists, "the row exists already")
	case c.NeedsRow() && e.state == absent && !c.MissingOK():
		return fail(rules.CodeAbsent, "the row does not exist")
	}
	if e.state != existing {
		return nil
	}
	for _, want := range c.Expect {
		column := &f.view.Columns[want.Column]
		if rules.Compare(&column.Type, e.Cells[want.Column], want.Value) != 0 {
			return &rules.Error{
				Code: rules.CodeExpect, Rule: f.view.Table + "/" + c.Rule.Name, Column: column.Name,
				Err: errors.New("the row does not have the value that the rule expects"),
			}
		}
	}
	return nil
}

// make fills the row as a new one.
func (f *folder) make(c *rules.Change, e *entry) {
	if c.Op() == rules.Update {
		return // a missing row is not an error here, or check has found it
	}
	e.state, e.Row, e.own = existing, Row{c.Cells, c.Has}, false
	for i := range f.view.Columns {
		if e.has(i) {
			continue
		}
		if d := f.view.Columns[i].Default; d != nil {
			e.set(i, *d)
		} else {
			e.set(i, rules.Null)
		}
	}
}

// merge adds a change to the earlier ones of the same row.
func (f *folder) merge(c *rules.Change, e *entry) error {
	for i := f.view.Keys; i < len(f.view.Columns); i++ {
		column := &f.view.Columns[i]
		if c.Has&(1<<i) == 0 || column.Role == rules.RoleOnce {
			continue
		}
		if !e.has(i) {
			e.set(i, c.Cells[i])
			continue
		}
		sum, err := column.Merge(e.Cells[i], c.Cells[i])
		if err != nil {
			return fmt.Errorf("table %s, column %s: %w", f.view.Table, column.Name, err)
		}
		e.set(i, sum)
	}
	return nil
}

// folded returns the result in the order of the keys.
func (f *folder) folded() Folded {
	out := Folded{View: f.view}
	shapes := map[uint64]int{}
	for _, e := range f.rows {
		if e.delete {
			out.Deletes = append(out.Deletes, e.Row)
		}
		switch e.state {
		case existing:
			out.Inserts = append(out.Inserts, e.Row)
		case unknown:
			f.neutral(e)
			shape, has := shapes[e.Has]
			if !has {
				shape = len(out.Upserts)
				shapes[e.Has] = shape
				out.Upserts = append(out.Upserts, nil)
			}
			out.Upserts[shape] = append(out.Upserts[shape], e.Row)
		}
	}
	f.sort(out.Deletes)
	f.sort(out.Inserts)
	for _, rows := range out.Upserts {
		f.sort(rows)
	}
	slices.SortFunc(out.Upserts, func(a, b []Row) int { return f.compare(a[0], b[0]) })
	return out
}

// neutral gives values that change nothing to columns that the rules have not changed. So most
// rows have the same shape.
func (f *folder) neutral(e *entry) {
	for i := f.view.Keys; i < len(f.view.Columns); i++ {
		if e.has(i) {
			continue
		}
		switch f.view.Columns[i].Role {
		case rules.RoleAdd:
			e.set(i, rules.Value{})
		case rules.RoleMin, rules.RoleMax:
			e.set(i, rules.Null)
		}
	}
}

func (f *folder) sort(rows []Row) { slices.SortFunc(rows, f.compare) }

func (f *folder) compare(a, b Row) int {
	for i := range f.view.Keys {
		if c := rules.Compare(&f.view.Columns[i].Type, a.Cells[i], b.Cells[i]); c != 0 {
			return c
		}
	}
	return 0
}
