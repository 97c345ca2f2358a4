package service

import (
	"fmt"
	"reflect"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// Entry is a row that an index has found, with its key.
type Entry[K comparable, R any] struct {
	Key K `json:"key"`
	Row R `json:"row"`
}

// lookup is what a [Unique] and a [Group] have in common. V is the type of the index's values.
type lookup[K comparable, R, V any] struct {
	table *Table[K, R]
	index *model.Index
}

// newLookup adds an index to a table. compute returns a row's value, and what it is sorted by.
func newLookup[K comparable, R, V, O any](t *Table[K, R], ix *model.Index, compute func(K, R) (V, O, bool)) lookup[K, R, V] {
	if t.table.Rows != nil {
		panic(fmt.Sprintf("service: the index %s is declared after its table was used: declare it beside the table, before Open", ix.Name))
	}
	ix.Table = &t.table
	ix.ValueType = reflect.TypeFor[V]()
	ix.Compute = func(key string, packed rowtype.Row) (_, _ reflect.Value, member bool, err error) {
		var in struct {
			Entry[K, R]
			value V
			order O
		}
		if ix.ByKey {
			err = t.table.Rows.UnpackKey(key, reflect.ValueOf(&in.Key).Elem())
		} else {
			err = t.unpackEntry(key, packed, &in.Entry)
		}
		if err == nil {
			in.value, in.order, member = compute(in.Key, in.Row)
		}
		return reflect.ValueOf(&in.value).Elem(), reflect.ValueOf(&in.order).Elem(), member, err
	}
	t.table.Lookups = append(t.table.Lookups, ix)
	return lookup[K, R, V]{t, ix}
}

func (l lookup[K, R, V]) partitionBy(partitionKey func(V) string) {
	l.index.Spread = true
	l.index.Home = func(value reflect.Value) string { return partitionKey(*value.Addr().Interface().(*V)) }
}

func (l lookup[K, R, V]) use(value V) (model.Use, error) {
	if err := l.table.table.Resolve(); err != nil {
		return model.Use{}, err
	}
	return l.index.Use(reflect.ValueOf(&value).Elem())
}

func (l lookup[K, R, V]) lock(value V) (waltz.LockID, error) {
	u, err := l.use(value)
	return u.Lock, err
}

// unpackEntry fills a zero entry.
func (t *Table[K, R]) unpackEntry(key string, packed rowtype.Row, e *Entry[K, R]) error {
	err := t.table.Rows.UnpackKey(key, reflect.ValueOf(&e.Key).Elem())
	if err == nil {
		err = t.table.Rows.Unpack(key, packed, reflect.ValueOf(&e.Row).Elem())
	}
	if err != nil {
		return fmt.Errorf("read %s %.100q: %w", t.table.Name, key, err)
	}
	return nil
}

// unordered adapts the function of an index that has no order of its own to [newLookup].
func unordered[K, R, V any](value func(K, R) (V, bool)) func(K, R) (V, struct{}, bool) {
	return func(key K, row R) (V, struct{}, bool) {
		v, has := value(key, row)
		return v, struct{}{}, has
	}
}
