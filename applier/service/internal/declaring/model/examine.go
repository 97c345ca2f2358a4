package model

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/waltz"
)

// ExaminedMax is for how many decisions of each kind a service examines the function, and for how
// many of their rows. A sandbox does it for all.
const ExaminedMax = 8

// Examined reports whether the function of a kind was examined often enough.
func (k *Kind) Examined() bool { return k.examined.Load() >= ExaminedMax }

// Examine looks for a function that breaks the rules of service.Apply. It has put p, on the rows in
// before. It is called again in other ways, and must give the same rows: with each row changed
// alone, as the memory does it, and with each one changed at once, as its author may think. most
// limits the rows that are changed alone.
func (p *Put) Examine(before map[RowID]rowtype.Row, most int) error {
	p.Kind.examined.Add(1)
	for _, c := range p.Rows[max(0, len(p.Rows)-most):] {
		rows, err := p.replay(before, false, &c.Use)
		if err != nil || !p.names(rows) || rows[c.ID()] != c.After {
			return p.broken(&c.Use)
		}
	}
	rows, err := p.replay(before, true, nil)
	for _, c := range p.Rows {
		if row, has := rows[c.ID()]; err != nil || !has || row != c.After {
			return p.broken(&c.Use)
		}
	}
	if !p.names(rows) {
		return p.broken(nil)
	}
	return nil
}

// names reports whether the transaction changes exactly these rows.
func (p *Put) names(rows map[RowID]rowtype.Row) bool {
	lacks := func(r ChangedRow) bool {
		_, has := rows[r.ID()]
		return !has
	}
	return len(rows) == len(p.Rows) && !slices.ContainsFunc(p.Rows, lacks)
}

// replay calls the function again, and returns all rows that it names. If only is not nil, no other
// row is changed.
func (p *Put) replay(before map[RowID]rowtype.Row, atOnce bool, only *Use) (map[RowID]rowtype.Row, error) {
	value, err := p.Kind.Decode(waltz.Committed{Header: p.Kind.Header, Data: p.Data})
	if err != nil {
		return nil, err
	}
	rows := map[RowID]rowtype.Row{}
	var failed error
	change := func(w *Write) {
		if _, has := rows[w.ID()]; !has {
			rows[w.ID()] = before[w.ID()]
		}
		if failed == nil && (only == nil || only.ID() == w.ID()) {
			rows[w.ID()], failed = w.compute(rows[w.ID()])
		}
	}
	if atOnce {
		_, err = p.Kind.writes(value, change)
	} else {
		var all []Write
		all, err = p.Kind.writes(value, nil)
		for range 2 { // the same function may be called twice
			clear(rows)
			for i := range all {
				change(&all[i])
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return rows, failed
}

func (p *Put) broken(u *Use) error {
	what := "which rows it changes"
	if u != nil {
		what = "what it does to " + u.String()
	}
	p.Kind.examined.Store(0) // so that it is found each time
	return fmt.Errorf("the function of the kind %q is wrong: %s depends on another row, on the clock, on chance or on a variable: let the decision put all that it needs into the transaction", p.Kind.Name, what)
}
