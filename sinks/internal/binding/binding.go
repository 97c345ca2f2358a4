// Package binding turns a sink file whose source is captured into an ordinary compiled sink.
//
// A [File] has the parsed SELECTs. Against a catalog it gives a [Binding]: the mirrors, with only the columns
// that are used. File and binding together compile to rules, in which the SELECTs read the mirrors.
// The package does no I/O.
package binding

import (
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

// ErrOutdated means that a file needs a table or a column that a binding lacks.
var ErrOutdated = errors.New("the SELECTs need tables or columns that are not mirrored yet: waltz sink run copies them")

// Binding says which tables and columns of a source a sink mirrors.
type Binding struct {
	Sink     string
	Database capture.Database
	Mirrors  []Mirror // sorted by name, as the compiled sink's tables are
	Names    capture.Names
	Objects  []capture.Object
	Invalid  []Invalid
	Views    []capture.Table // the source's SQL views that have taken names of tables
}

// Mirror is the copy of some columns of a table.
type Mirror struct {
	Name    string        // in the target; it depends only on the names of sink and table
	Table   capture.Table // as the catalog had it, with all columns
	Columns []int         // the numbers of those that are mirrored, with the key first
}

// Mirror returns the mirror with a name, or nil.
func (b *Binding) Mirror(name string) *Mirror {
	return xslices.FindPointer(b.Mirrors, func(m Mirror) bool { return m.Name == name })
}

// Sources returns the source's columns that the mirror has, in the mirror's order.
func (m *Mirror) Sources() []*capture.Column {
	return xslices.Map(m.Columns, m.Table.Numbered)
}

// Compiled is a mirror in a target.
type Compiled struct {
	*rules.Mirror
	Columns []sourcetypes.Column // in the order of the view's
}

// Compiled returns the mirrors for a target, in the binding's order. It needs no file.
func (b *Binding) Compiled(d sqldialect.Dialect) ([]Compiled, error) {
	target := sourcetypes.Target{Dialect: d, Sink: b.Sink}
	all := make([]Compiled, len(b.Mirrors))
	for i := range b.Mirrors {
		m := &b.Mirrors[i]
		var columns []rules.Column
		for _, source := range m.Sources() {
			typed, err := target.Column(&m.Table, source)
			if err != nil {
				return nil, err
			}
			all[i].Columns = append(all[i].Columns, typed)
			columns = append(columns, rules.Column{Name: ColumnName(source.Name), Type: typed.Type})
		}
		fitRow(d, columns, len(m.Table.Key))
		all[i].Mirror = rules.NewMirror(m.Name, columns, len(m.Table.Key))
	}
	return all, nil
}

// fitRow removes the lengths of the strings outside the key, if MySQL has no room for them in a row.
func fitRow(d sqldialect.Dialect, columns []rules.Column, keys int) {
	if d != sqldialect.MySQL || sqltable.FitsRow(xslices.Map(columns, func(c rules.Column) schema.Type { return c.Type })) {
		return
	}
	const shortMax = 5 // such a string takes no more room than a pointer
	for i := keys; i < len(columns); i++ {
		if t := &columns[i].Type; t.Length > shortMax {
			t.Length = 0
		}
	}
}

// catalog returns the part of the source that the binding describes.
func (b *Binding) catalog() *capture.Catalog {
	c := &capture.Catalog{Database: b.Database, Names: b.Names, Objects: b.Objects, Tables: slices.Clone(b.Views)}
	for _, m := range b.Mirrors {
		c.Tables = append(c.Tables, m.Table)
	}
	return c
}
