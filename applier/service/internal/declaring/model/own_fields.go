package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

func (k *Kind) checkOwnFields() error {
	for _, path := range k.OwnFields {
		if !k.JSON {
			return fmt.Errorf("the kind %q has OwnFields, which are only for JSON: remove them, and let its codec skip unknown fields", k.Name)
		}
		if k.fieldIndex(path) < 0 {
			fields := xslices.Join(k.Shape.Fields, ", ", func(f shape.Field) string { return f.Path })
			return fmt.Errorf("OwnFields of the kind %q names %q: want one of its names in the JSON: %s", k.Name, path, fields)
		}
	}
	return nil
}

func (k *Kind) fieldIndex(path string) int {
	return slices.IndexFunc(k.Shape.Fields, func(f shape.Field) bool { return f.Path == path })
}

// HasField reports whether the data has one of the kind's fields.
func (p *Parsed) HasField(path string) bool { return p.Found.Has(p.Kind.fieldIndex(path)) }

// OwnFieldLock returns the lock with which a transaction says that other services may skip one of its fields.
// So a rebuild needs only the log to know that, also after the writer has gone.
func OwnFieldLock(path string) waltz.LockID { return ownFieldLock.Text(strings.ToLower(path)) }

// DependingOn returns the rows that would be different if the transaction lacked a field. Before has such a row
// as a service would compute it that skips the field, or Unread if that fails.
func (p *Put) DependingOn(path string) ([]ChangedRow, error) {
	data, err := shape.Without(p.Data, path)
	if err != nil {
		return nil, err
	}
	skipping, _ := p.Kind.Parse(&waltz.Committed{Header: p.Kind.Header, Data: data}) // without writes, all rows differ

	rows := slices.Clone(p.Rows)
	for i := range skipping.Writes {
		w := &skipping.Writes[i]
		row := xslices.FindPointer(rows, func(r ChangedRow) bool { return r.ID() == w.ID() })
		switch {
		case row == nil:
			rows = append(rows, ChangedRow{Use: w.Use, Before: Unread})
		case row.Before != Unread || w.Needs == NeedsNothing || len(w.Of.Table.Rows.Columns) == w.Of.Table.Rows.Keys:
			if row.Before, err = w.compute(row.Before); err != nil {
				row.Before = Unread
			}
		}
	}
	return slices.DeleteFunc(rows, func(r ChangedRow) bool { return r.Before == r.After }), nil
}
