package rowtype

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/shape"
)

// MayDrop reports whether [Type.Dropped] can find something.
func (t *Type) MayDrop() bool {
	return slices.ContainsFunc(t.fields, func(f field) bool { return f.mayDrop })
}

// Dropped returns an error if a JSON column lacks an exported field that is set in a row. The row
// must be addressable. Pack accepts such a row, because a committed transaction must not fail.
func (t *Type) Dropped(row reflect.Value) error {
	for i := t.Keys; i < len(t.fields); i++ {
		f := &t.fields[i]
		if !f.mayDrop {
			continue
		}
		back := reflect.New(f.of).Elem()
		cell, err := f.get(f.in(row), &f.column)
		if err != nil || cell.Null || f.set(back, cell, &f.column) != nil {
			continue // Pack reports these errors
		}
		if paths := shape.Dropped(f.in(row).Interface(), back.Interface()); len(paths) > 0 {
			return fmt.Errorf("the column %s has JSON, which would drop %s: let the JSON have it, give it a column of its own, or leave it empty", t.Columns[i].Name, strings.Join(paths, ", "))
		}
	}
	return nil
}

// Differs returns a column in which two existing rows differ, or "". In JSON, an empty list equals none.
func (t *Type) Differs(a, b Row) (column string) {
	ofA := unpack(nil, a)
	ofB := unpack(nil, b)
	for i := range ofA {
		if ofA[i] == ofB[i] {
			continue
		}
		f := &t.fields[t.Keys+i]
		one := reflect.New(f.of)
		other := reflect.New(f.of)
		if !f.structured || f.set(one.Elem(), ofA[i], &f.column) != nil || f.set(other.Elem(), ofB[i], &f.column) != nil {
			return t.Columns[t.Keys+i].Name
		}
		if _, differs := shape.Differs(one.Interface(), other.Interface()); differs {
			return t.Columns[t.Keys+i].Name
		}
	}
	return ""
}
