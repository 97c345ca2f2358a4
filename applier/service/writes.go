package service

import (
	"fmt"
	"reflect"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// Writes collects what one transaction does to rows. The function of [Apply] gets it, and must not keep it. The
// changes are made later, in their order, and either all or none.
type Writes model.Writes

// Insert adds a row. If it exists already, the decision is declined.
func (t *Table[K, R]) Insert(w *Writes, key K, row R) {
	t.set((*model.Writes)(w), key, &row, model.NeedsMissing)
}

// Put adds a row, or replaces the one that exists. It need not read anything, so it is the quickest way to
// add a row whose key is known to be new, such as one from [Decision.NewID]. It does read the old row if
// the table has an index other than those of [NewKeyGroup].
func (t *Table[K, R]) Put(w *Writes, key K, row R) {
	t.set((*model.Writes)(w), key, &row, model.NeedsNothing)
}

// Delete removes a row, if it exists.
func (t *Table[K, R]) Delete(w *Writes, key K) {
	t.set((*model.Writes)(w), key, nil, model.NeedsNothing)
}

// Update changes a row. If there is none, the decision is declined with [NotFound]. change is called
// later, and several times. It must change nothing but the row.
func (t *Table[K, R]) Update(w *Writes, key K, change func(row *R)) {
	t.change((*model.Writes)(w), key, change, model.NeedsExisting)
}

// Upsert is like [Table.Update], but if there is no row, change gets a zero one, which is then added.
func (t *Table[K, R]) Upsert(w *Writes, key K, change func(row *R)) {
	t.change((*model.Writes)(w), key, change, model.NeedsAny)
}

func (t *Table[K, R]) set(w *model.Writes, key K, row *R, needs model.Need) {
	u, ok := t.useIn(w, key)
	if !ok {
		return
	}
	if needs == model.NeedsNothing && t.table.NeedsOldRows() {
		needs = model.NeedsAny
	}
	packed := rowtype.Missing
	if row != nil {
		var err error
		packed, err = t.pack(w, &u, row)
		w.Fail(err) // the row is named all the same, so that a dead letter blocks it
	}
	w.Add(&u, needs, packed, nil)
}

func (t *Table[K, R]) change(w *model.Writes, key K, change func(*R), needs model.Need) {
	u, ok := t.useIn(w, key)
	if !ok {
		return
	}
	w.Add(&u, needs, rowtype.Missing, func(u *model.Use, old rowtype.Row) (rowtype.Row, error) {
		var row R
		if err := t.table.Rows.Unpack(u.Key, old, reflect.ValueOf(&row).Elem()); err != nil {
			return old, fmt.Errorf("read %s: %w", u, err)
		}
		change(&row)
		return t.pack(w, u, &row)
	})
}

func (t *Table[K, R]) pack(w *model.Writes, u *model.Use, row *R) (rowtype.Row, error) {
	packed, err := t.table.Rows.Pack(u.Key, reflect.ValueOf(row).Elem())
	if err == nil {
		err = w.CheckRow(&t.table, reflect.ValueOf(row).Elem())
	}
	if err != nil {
		err = Invalid(fmt.Errorf("%s: %w", u.String(), err))
	}
	return packed, err
}

func (t *Table[K, R]) useIn(w *model.Writes, key K) (u model.Use, ok bool) {
	if !w.MayChange(&t.table) {
		return u, false
	}
	u, err := t.use(key)
	w.Fail(err)
	return u, err == nil
}
