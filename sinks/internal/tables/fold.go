package tables

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Folded is all changes of a batch to one table. A key is in only one of the lists, unless its row is
// deleted and then inserted again. Rows are in the order of their keys, so that two partitions which
// write the same rows never wait for each other in a circle.
type Folded struct {
	View    *rules.View
	Deletes []Row
	Updates [][]Row // with new values; the rows of each list have values for the same columns
	Inserts []Row   // with a value for each column
	Upserts [][]Row // like Updates, but the database merges the values with those of the row

	changes, rows int
}

// Folds counts how many changes were folded into how many rows.
type Folds struct{ Changes, Rows atomic.Int64 }

// Row has the values of a row's columns.
type Row struct {
	Cells []rules.Value
	Has   rules.ColumnSet // the cells that have a value
}

// has reports whether the row has a value for a column.
func (r *Row) has(column int) bool { return r.Has.Contains(column) }

// state says what is known about a row.
type state uint8

const (
	unknown state = iota // nothing; the changes so far are in the row
	absent               // it does not exist
	made                 // the batch has made it; the row has all values
	stored               // it is in the database; the row has all values
	foreign              // it is in the database, and belongs to another partition
)

// entry is a row that the batch changes.
type entry struct {
	Row
	changed rules.ColumnSet // columns of a stored row that rules have changed
	state   state
	read    bool // the row is read before it is changed
	inserts bool // a rule needs the row to be new
	delete  bool // the row must be deleted before it is written
	own     bool // Cells belong to the entry, and not to a change that may be applied again
	wraps   bool // a sum that does not fit into 64 bits wraps around, instead of failing
}

// set changes the value of a column.
func (e *entry) set(column int, v rules.Value) {
	if !e.own {
		e.Cells, e.own = slices.Clone(e.Cells), true
	}
	e.Cells[column], e.Has = v, e.Has.With(column)
}

// loader calls found for each row with one of these keys. own is false if it belongs to another
// partition. The cells are used again for the next row.
type loader func(v *rules.View, keys []Row, found func(cells []rules.Value, own bool) error) error

// Fold folds the changes of a batch. Most changes don't depend on the row as it is. For the
// others, Fold reads the rows with load.
func Fold(l Layout, changes []rules.Change, load loader) ([]Folded, error) {
	all := make([]Folded, 0, len(l.Sink.Views))
	entries := make([]*entry, len(changes))
	rows := 0
	for _, v := range l.Sink.Views {
		// A database takes an upsert for an insert first: it runs BEFORE INSERT triggers, and holds CHECK
		// constraints against the amount to add. Tables of the user may have both.
		f := &folder{Layout: l, view: v, readUpserts: l.External}
		folded, err := f.fold(changes, entries, load)
		if err != nil {
			return nil, err
		}
		all, rows = append(all, folded), rows+len(f.sorted)
	}
	if l.Folds != nil {
		l.Folds.Changes.Add(int64(len(changes)))
		l.Folds.Rows.Add(int64(rows))
	}
	return all, nil
}

// folder folds the changes of one table.
type folder struct {
	Layout
	view        *rules.View
	readUpserts bool // rows are also read for upserts, which then become updates and inserts
	changes     int  // to the table
	rows        map[string]*entry
	sorted      []*entry // in the order of their keys
}

// fold folds those of the changes that are for the table. entries has room for one for each change.
func (f *folder) fold(changes []rules.Change, entries []*entry, load loader) (Folded, error) {
	f.collect(changes, entries)
	if err := f.load(load); err != nil {
		return Folded{}, err
	}
	for i := range changes {
		if changes[i].View != f.view {
			continue
		}
		if err := entries[i].add(&changes[i], f.Dialect); err != nil {
			return Folded{}, err
		}
	}
	return f.folded(), nil
}

// contended reports whether several partitions may write a row at the same time.
func (l Layout) contended(v *rules.View) bool {
	return l.Spread(v) == rules.Shared && v.Spread != rules.Single && l.Partitions > 1 && l.Dialect != sqldialect.SQLite
}

// collect finds the row of each change to the table, and decides which rows are read.
func (f *folder) collect(changes []rules.Change, entries []*entry) {
	exclusive := f.Spread(f.view) == rules.Exclusive
	for i := range changes {
		if changes[i].View == f.view {
			f.changes++
		}
	}
	f.rows = make(map[string]*entry, f.changes)
	f.sorted = make([]*entry, 0, f.changes)
	var key []byte
	for i := range changes {
		c := &changes[i]
		if c.View != f.view {
			continue
		}
		key = appendKey(f.Dialect, key[:0], f.view, c.Cells)
		e := f.rows[string(key)]
		if e == nil {
			e = &entry{Row: Row{Cells: c.Cells}}
			f.rows[string(key)], f.sorted = e, append(f.sorted, e)
		}
		entries[i] = e
		switch op := c.Op(); {
		case c.NeedsRow(), op == rules.Upsert && f.readUpserts:
			e.read = true
		case op != rules.Upsert && exclusive: // only an upsert fails by itself on the row of another partition
			e.read = true
		case op == rules.Insert:
			e.inserts = true
		case op == rules.Delete && e.inserts: // the database will not see the insert, so it can't refuse it
			e.read = true
		}
	}
	slices.SortFunc(f.sorted, func(a, b *entry) int { return compareKeys(f.view, a.Cells, b.Cells) })
}

// load reads the rows on which a change depends.
func (f *folder) load(load loader) error {
	missing := absent
	if f.contended(f.view) { // another partition may make the row at any time
		missing = unknown
	}
	var keys []Row
	for _, e := range f.sorted {
		if e.read {
			keys, e.state = append(keys, e.Row), missing
		}
	}
	if len(keys) == 0 {
		return nil
	}
	var key []byte
	all := rules.FirstColumns(len(f.view.Columns))
	return load(f.view, keys, func(cells []rules.Value, own bool) error {
		key = appendKey(f.Dialect, key[:0], f.view, cells)
		e := f.rows[string(key)]
		if e == nil && looseKey(f.view) {
			return nil
		}
		if e == nil {
			return fmt.Errorf("table %s: the database takes two different keys for equal", f.view.Table)
		}
		e.Row, e.state, e.own = Row{slices.Clone(cells), all}, stored, true
		if !own {
			e.state = foreign
		}
		return nil
	})
}

func compareKeys(v *rules.View, a, b []rules.Value) int {
	for i := range v.Keys {
		if c := schema.Compare(&v.Columns[i].Type, a[i], b[i]); c != 0 {
			return c
		}
	}
	return 0
}

// exists reports whether the row is known to exist, with all its values.
func (e *entry) exists() bool { return e.state == made || e.state == stored }

// add applies a change to the row as far as it is known.
func (e *entry) add(c *rules.Change, d sqldialect.Dialect) error {
	if c.Err != nil {
		return c.Err
	}
	if err := e.check(c, d); err != nil {
		return err
	}
	first := e.state == unknown && e.Has.Empty()
	switch {
	case c.Op() == rules.Delete:
		e.state, e.delete = absent, e.delete || e.state == stored || !e.read
	case e.state == absent, first && c.Op() == rules.Insert: // if that row exists, the database reports it
		e.make(c)
	case first:
		e.Row = Row{c.Cells, c.Has}
	default:
		return e.merge(c)
	}
	return nil
}

// check returns an error if the row is not what the change needs.
func (e *entry) check(c *rules.Change, d sqldialect.Dialect) error {
	switch {
	case e.state == foreign:
		return failure(c, rules.CodePartition, "", errors.New(otherPartition))
	case c.Op() == rules.Insert && !e.Has.Empty() && e.state != absent:
		return failure(c, rules.CodeExists, "", errors.New(existsAlready))
	case e.state == absent && c.Rule.ReadsRow() && !c.MissingOK():
		return failure(c, rules.CodeAbsent, "", errors.New("the row does not exist"))
	case !e.exists():
		return nil
	}
	for _, want := range c.Expect {
		column := &c.View.Columns[want.Column]
		switch {
		case equal(d, &column.Type, e.Cells[want.Column], want.Value):
		case c.View.Mirror() != nil:
			return failure(c, rules.CodeSource, column.Name, rules.ErrFieldGone)
		default:
			return failure(c, rules.CodeExpect, column.Name, errors.New("the row does not have the value that the rule expects"))
		}
	}
	return nil
}

// make fills the row as a new one.
func (e *entry) make(c *rules.Change) {
	if c.Op() == rules.Update {
		return // a missing row is not an error here, or check has found it
	}
	e.state, e.Row, e.own = made, Row{c.Cells, c.Has}, false
	for i := range c.View.Columns {
		if e.has(i) {
			continue
		}
		if d := c.View.Columns[i].Default; d != nil {
			e.set(i, *d)
		} else {
			e.set(i, schema.Null)
		}
	}
}

// merge adds a change to the earlier ones of the same row.
func (e *entry) merge(c *rules.Change) error {
	for i := c.View.Keys; i < len(c.View.Columns); i++ {
		column := &c.View.Columns[i]
		if !c.Has.Contains(i) || column.Role == rules.RoleOnce {
			continue
		}
		if e.state == stored && c.View.Mirror() != nil && e.Cells[i] == c.Cells[i] {
			continue
		}
		e.changed = e.changed.With(i)
		if !e.has(i) {
			e.set(i, c.Cells[i])
			continue
		}
		sum, err := column.Merge(e.Cells[i], c.Cells[i])
		if err != nil && !e.wraps {
			return failure(c, rules.CodeValue, column.Name, err)
		}
		e.set(i, sum)
	}
	return nil
}

// shapesMax is the largest number of different upserts for the rows of a table, unless they set
// different columns.
const shapesMax = 16

// folded returns the result.
func (f *folder) folded() Folded {
	out := Folded{View: f.view, changes: f.changes, rows: len(f.sorted)}
	var updates, upserts shapes
	for _, e := range f.sorted {
		if e.delete {
			out.Deletes = append(out.Deletes, e.Row)
		}
		switch {
		case e.state == made:
			out.Inserts = append(out.Inserts, e.Row)
		case e.state == stored && !e.changed.Empty():
			updates.add(Row{e.Cells, e.changed})
		case e.state == unknown:
			upserts.add(e.Row)
		}
	}
	if n := len(upserts.lists); n > shapesMax || n > 1 && f.contended(f.view) {
		upserts = f.neutral(upserts)
	}
	out.Updates, out.Upserts = updates.lists, upserts.lists
	return out
}

// neutral gives values that change nothing to sums, minima and maxima that only other rows change. So
// one statement writes all rows of a shared table, in the order of their keys.
func (f *folder) neutral(upserts shapes) (fewer shapes) {
	var some Row
	for has := range upserts.index {
		some.Has = some.Has.Union(has)
	}
	for _, e := range f.sorted {
		if e.state != unknown {
			continue
		}
		for i := f.view.Keys; i < len(f.view.Columns); i++ {
			switch role := f.view.Columns[i].Role; {
			case e.has(i) || !some.has(i):
			case role == rules.RoleAdd:
				e.set(i, rules.Value{})
			case role == rules.RoleMin, role == rules.RoleMax:
				e.set(i, schema.Null)
			}
		}
		fewer.add(e.Row)
	}
	return fewer
}

// shapes groups rows by the columns for which they have values.
type shapes struct {
	lists [][]Row
	index map[rules.ColumnSet]int
}

func (s *shapes) add(r Row) {
	i, known := s.index[r.Has]
	if !known {
		if i = len(s.lists); i == 0 {
			s.index = make(map[rules.ColumnSet]int)
		}
		s.index[r.Has], s.lists = i, append(s.lists, nil)
	}
	s.lists[i] = append(s.lists[i], r)
}
