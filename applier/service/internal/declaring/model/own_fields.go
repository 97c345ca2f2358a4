package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

// checkFieldNames checks the arguments of a method such as OwnFields.
func (k *Kind) checkFieldNames(method string, paths []string) error {
	for _, path := range paths {
		if !k.JSON {
			return fmt.Errorf("the kind %q has %s, which are only for JSON: remove them, and let its codec skip unknown fields", k.Name, method)
		}
		if k.fieldIndex(path) < 0 {
			fields := xslices.Join(k.Shape.Fields, ", ", func(f shape.Field) string { return f.Path })
			return fmt.Errorf("%s of the kind %q names %q: want one of its names in the JSON: %s", method, k.Name, path, fields)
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

// Influences calls found for each of some fields, with the rows that would be different without that field. It removes
// each field alone, and also one after the other, because either of two fields may be enough for a result.
func (p *Put) Influences(fields []string, found func(path string, rows []ChangedRow)) error {
	var removed []string
	var last []ChangedRow
	for _, path := range fields {
		if !p.HasField(path) {
			continue
		}
		rows, err := p.without(path)
		if err != nil {
			return err
		}
		found(path, differences(p.Rows, rows))

		if removed = append(removed, path); len(removed) > 1 {
			if rows, err = p.without(removed...); err != nil {
				return err
			}
			found(path, differences(last, rows))
		}
		last = rows
	}
	return nil
}

// without returns the rows as a service computes them that skips some fields. A row for which that fails is Unread.
func (p *Put) without(fields ...string) (rows []ChangedRow, _ error) {
	data, err := shape.Without(p.Data, fields...)
	if err != nil {
		return nil, err
	}
	skipping, _ := p.Kind.Parse(&waltz.Committed{Header: p.Kind.Header, Data: data}) // after an error, no row changes

	for _, r := range p.Rows {
		rows = append(rows, ChangedRow{Use: r.Use, After: r.Before})
	}
	for i := range skipping.Writes {
		w := &skipping.Writes[i]
		row := xslices.FindPointer(rows, func(r ChangedRow) bool { return r.ID() == w.ID() })
		switch columns := w.Of.Table.Rows; {
		case row == nil:
			rows = append(rows, ChangedRow{Use: w.Use, After: Unread})
		case row.After != Unread || w.Needs == NeedsNothing || len(columns.Columns) == columns.Keys:
			if row.After, err = w.compute(row.After); err != nil {
				row.After = Unread
			}
		}
	}
	return rows, nil
}

// differences returns the rows of the second result that the first has in another way.
func differences(first, second []ChangedRow) (all []ChangedRow) {
	for _, r := range second {
		r.Before = xslices.Find(first, func(other ChangedRow) bool { return other.ID() == r.ID() }).After
		if r.Before != r.After {
			all = append(all, r)
		}
	}
	return all
}
