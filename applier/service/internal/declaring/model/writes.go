package model

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/txcontext"
)

// Writes collects what one transaction does to rows.
type Writes struct {
	kind   *Kind
	all    []Write
	err    error
	sealed bool
	also   bool         // the function is the kind's AlsoWrite
	atOnce func(*Write) // is called for each write, if the function is examined
}

// Write is one change of one row.
type Write struct {
	Use
	Needs Need

	row    rowtype.Row // the new row, unless there is a change
	change RowChange
	last   atomic.Pointer[[2]rowtype.Row] // what change has last got and returned
}

// RowChange computes a row from its old value, with a function of the application.
type RowChange func(u *Use, old rowtype.Row) (rowtype.Row, error)

// Need says how a write depends on the row as it is.
type Need uint8

// The needs.
const (
	NeedsNothing Need = iota
	NeedsAny
	NeedsMissing
	NeedsExisting
)

var errSealed = errors.New("a row is named inside the function that changes another row, so its lock is not taken: name all rows outside of such functions")

// MayChange reports whether the kind may change a table. If not, the transaction fails.
func (w *Writes) MayChange(t *Table) bool {
	if w.sealed {
		panic(errSealed) // it ends the change that is being made
	}
	if !slices.Contains(w.kind.Subjects, &t.Subject) {
		w.Fail(fmt.Errorf("the kind %q changes the table %s: name the table in its Apply", w.kind.Name, t.Name))
		return false
	}
	if w.also != slices.Contains(w.kind.AlsoChanges, &t.Subject) {
		w.Fail(followedAndDecided(t))
		return false
	}
	return true
}

// Add adds a write. The row becomes row, unless there is a change.
func (w *Writes) Add(u *Use, needs Need, row rowtype.Row, change RowChange) {
	w.all = append(w.all, Write{Use: *u, Needs: needs, row: row, change: change})
	if w.atOnce != nil {
		w.atOnce(&w.all[len(w.all)-1])
	}
}

// Fail fails the transaction, unless err is nil. The first error is kept.
func (w *Writes) Fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

// roomMax limits how many writes are allocated in advance.
const roomMax = 32

// writes calls the function of a kind. After an error, it still returns the rows that were named.
func (k *Kind) writes(value any, atOnce func(*Write)) (all []Write, err error) {
	if k.Write == nil {
		return nil, nil
	}
	w := &Writes{kind: k, all: make([]Write, 0, k.room.Load()), atOnce: atOnce}
	defer func() {
		w.sealed = true
		all = w.all
		err = w.err
		if v := recover(); v != nil {
			err = &applier.PanicError{Value: v, Stack: debug.Stack()}
		}
	}()
	k.Write(w, value)
	if k.AlsoWrite != nil {
		w.also = true
		k.AlsoWrite(w, value)
	}
	if n := int32(min(len(w.all), roomMax)); n > k.room.Load() {
		k.room.Store(n)
	}
	return
}

// Result returns the row after the write, if that does not depend on the old one.
func (w *Write) Result() (_ rowtype.Row, known bool) { return w.row, w.change == nil }

// Apply returns the row after the write. It caches the last result, because the decision, the
// memory and the tables mostly ask for the same.
func (w *Write) Apply(old rowtype.Row) (rowtype.Row, error) {
	if last := w.last.Load(); last != nil && last[0] == old {
		return last[1], nil
	}
	row, err := w.compute(old)
	if err == nil && w.change != nil {
		w.last.Store(&[2]rowtype.Row{old, row})
	}
	return row, err
}

func (w *Write) compute(old rowtype.Row) (_ rowtype.Row, err error) {
	switch {
	case w.Needs == NeedsMissing && old != rowtype.Missing:
		return old, txcontext.Decline(Collision{fmt.Errorf("%s exists already", &w.Use)})
	case w.Needs == NeedsExisting && old == rowtype.Missing:
		return old, Missing(&w.Use)
	case w.change == nil:
		return w.row, nil
	}
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("change %s: %w", &w.Use, &applier.PanicError{Value: v, Stack: debug.Stack()})
		}
	}()
	return w.change(&w.Use, old)
}
