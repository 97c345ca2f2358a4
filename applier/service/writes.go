package service

import (
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
)

// Writes collects what one transaction does to rows. The function of [Apply] gets it, and must not keep it. The
// changes are made later, in their order, and either all or none.
type Writes struct {
	kind   *kind
	all    []write
	err    error
	sealed bool
	atOnce func(*write) // is called for each write, if the function is examined
}

// write is one change of one row.
type write struct {
	use
	needs  need
	row    rowtype.Row                                        // the new row, unless there is change
	change func(u *use, old rowtype.Row) (rowtype.Row, error) // calls a function of the application
	last   atomic.Pointer[[2]rowtype.Row]                     // what change has last got and returned
}

// need says how a write depends on the row as it is.
type need uint8

const (
	needsNothing need = iota
	needsAny
	needsMissing
	needsExisting
)

// Insert adds a row. If it exists already, the decision is declined.
func (t *Table[K, R]) Insert(w *Writes, key K, row R) { t.set(w, key, &row, needsMissing) }

// Put adds a row, or replaces the one that exists. It need not read anything, so it is the quickest way to
// add a row whose key is known to be new, such as one from [Decision.NewID].
func (t *Table[K, R]) Put(w *Writes, key K, row R) { t.set(w, key, &row, needsNothing) }

// Delete removes a row, if it exists.
func (t *Table[K, R]) Delete(w *Writes, key K) { t.set(w, key, nil, needsNothing) }

// Update changes a row. If there is none, the decision is declined with [NotFound]. change is called
// later, and several times. It must change nothing but the row.
func (t *Table[K, R]) Update(w *Writes, key K, change func(row *R)) {
	t.change(w, key, change, needsExisting)
}

// Upsert is like [Table.Update], but if there is no row, change gets a zero one, which is then added.
func (t *Table[K, R]) Upsert(w *Writes, key K, change func(row *R)) {
	t.change(w, key, change, needsAny)
}

func (t *Table[K, R]) set(w *Writes, key K, row *R, needs need) {
	u, ok := t.useIn(w, key)
	if !ok {
		return
	}
	packed := rowtype.Missing
	if row != nil {
		var err error
		packed, err = t.pack(&u, row)
		w.fail(err) // the row is named all the same, so that a dead letter blocks it
	}
	w.add(&u, needs, packed, nil)
}

func (t *Table[K, R]) change(w *Writes, key K, change func(*R), needs need) {
	u, ok := t.useIn(w, key)
	if !ok {
		return
	}
	w.add(&u, needs, rowtype.Missing, func(u *use, old rowtype.Row) (rowtype.Row, error) {
		var row R
		if err := t.rows.Unpack(u.key, old, reflect.ValueOf(&row).Elem()); err != nil {
			return old, fmt.Errorf("read %s: %w", u, err)
		}
		change(&row)
		return t.pack(u, &row)
	})
}

func (t *Table[K, R]) pack(u *use, row *R) (rowtype.Row, error) {
	packed, err := t.rows.Pack(u.key, reflect.ValueOf(row).Elem())
	if err != nil {
		err = Invalid(fmt.Errorf("%s: %w", u.String(), err))
	}
	return packed, err
}

var errSealed = errors.New("a row is named inside the function that changes another one, so its lock is not taken: name all rows before")

func (t *Table[K, R]) useIn(w *Writes, key K) (u use, ok bool) {
	if w.sealed {
		panic(errSealed) // it ends the change that is being made
	}
	if !slices.Contains(w.kind.subjects, &t.subject) {
		w.fail(fmt.Errorf("the kind %q changes the table %s: name the table in its Apply", w.kind.name, t.name))
		return u, false
	}
	u, err := t.use(key)
	w.fail(err)
	return u, err == nil
}

func (w *Writes) add(u *use, needs need, row rowtype.Row, change func(*use, rowtype.Row) (rowtype.Row, error)) {
	w.all = append(w.all, write{use: *u, needs: needs, row: row, change: change})
	if w.atOnce != nil {
		w.atOnce(&w.all[len(w.all)-1])
	}
}

func (w *Writes) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

// writes calls the function of a kind. After an error, it still returns the rows that were named.
func (k *kind) writes(value any, atOnce func(*write)) (all []write, err error) {
	if k.write == nil {
		return nil, nil
	}
	w := &Writes{kind: k, all: make([]write, 0, 3), atOnce: atOnce}
	defer func() {
		w.sealed = true
		all, err = w.all, w.err
		if v := recover(); v != nil {
			err = &applier.PanicError{Value: v, Stack: debug.Stack()}
		}
	}()
	k.write(w, value)
	return
}

// apply returns the row after the write. The decision, the memory and the tables mostly ask for the same.
func (w *write) apply(old rowtype.Row) (rowtype.Row, error) {
	if last := w.last.Load(); last != nil && last[0] == old {
		return last[1], nil
	}
	row, err := w.compute(old)
	if err == nil && w.change != nil {
		w.last.Store(&[2]rowtype.Row{old, row})
	}
	return row, err
}

func (w *write) compute(old rowtype.Row) (_ rowtype.Row, err error) {
	switch {
	case w.needs == needsMissing && old != rowtype.Missing:
		return old, Decline(fmt.Errorf("%s exists already", &w.use))
	case w.needs == needsExisting && old == rowtype.Missing:
		return old, missing(&w.use)
	case w.change == nil:
		return w.row, nil
	}
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("change %s: %w", &w.use, &applier.PanicError{Value: v, Stack: debug.Stack()})
		}
	}()
	return w.change(&w.use, old)
}
