package model

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
)

// MayDrop reports whether [Put.CheckDropped] has something to check.
func (p *Put) MayDrop() bool {
	return len(p.dropped) > 0 || slices.ContainsFunc(p.Kind.Subjects, func(s *Subject) bool { return s.Table != nil && s.Table.Rows.MayDrop() })
}

// CheckDropped refuses a transaction if something that its function stores would not arrive in the
// rows. It has changed the rows in before to p.Rows.
//
// The function only ever gets the value as the log has it. A field that the log lacks may be a
// cache, and then does no harm. So the function is called again with that field, and must give the
// same rows.
func (p *Put) CheckDropped(before map[RowID]rowtype.Row) error {
	if !p.MayDrop() {
		return nil
	}
	value := p.Value
	if len(p.dropped) > 0 {
		value = p.restored
	}
	rows := map[RowID]rowtype.Row{}
	maps.Copy(rows, before)
	named := map[RowID]rowtype.Row{}
	all, err := p.Kind.writes(value, func(*Write) {})
	for i := 0; err == nil && i < len(all); i++ {
		id := all[i].ID()
		rows[id], err = all[i].compute(rows[id])
		named[id] = rows[id]
	}
	if _, inColumn := errors.AsType[*Mistake](err); inColumn {
		return err
	}
	if len(p.dropped) == 0 { // any other difference is for Examine to report
		return nil
	}
	if err != nil || !p.names(named) {
		return p.lost("which rows the kind changes")
	}
	for _, r := range p.Rows {
		row := named[r.ID()]
		if row == r.After {
			continue
		}
		if row == rowtype.Missing || r.After == rowtype.Missing {
			return p.lost("which rows the kind changes")
		}
		if column := r.Of.Table.Rows.Differs(row, r.After); column != "" {
			return p.lost(fmt.Sprintf("the column %s of the table %s", column, r.Of.Table.Name))
		}
	}
	return nil
}

func (p *Put) lost(what string) error {
	fields := strings.Join(p.dropped, ", ")
	return Invalid(&Mistake{what, fmt.Errorf("the field %s would not read back as it was written, and %s depends on it: the log keeps only what is encoded, so remove its `json:\"-\"` or omitempty, or let its MarshalJSON write it; to hide it from callers, answer with another type", fields, what)})
}

// CheckRow returns an error if a JSON column would drop a field of a row. It does so only while a
// decision checks the function of its kind, because a committed transaction must not fail.
func (w *Writes) CheckRow(t *Table, row reflect.Value) error {
	if w.atOnce == nil {
		return nil
	}
	if err := t.Rows.Dropped(row); err != nil {
		return &Mistake{t.Name, err}
	}
	return nil
}
