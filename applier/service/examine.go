package service

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
	"github.com/waltz-log/waltz/waltz"
)

// examinedMax is for how many decisions of each kind a service examines the function, and for how many of their rows. A
// sandbox does it for all.
const examinedMax = 8

// examine looks for a function that breaks the rules of [Apply]. It has put p, on the rows in before. It is
// called again in other ways, and must give the same rows: with each row changed alone, as the memory does it,
// and with each one changed at once, as its author may think. most limits the rows that are changed alone.
func (p *put) examine(before map[rowID]rowtype.Row, most int) error {
	want := map[rowID]rowtype.Row{}
	for _, c := range p.rows {
		want[c.id()] = c.after
	}
	for _, c := range p.rows[max(0, len(p.rows)-most):] {
		rows, err := p.replay(before, false, &c.use)
		if err != nil || len(rows) != len(want) || rows[c.id()] != c.after || slices.ContainsFunc(p.rows, func(r changedRow) bool { _, has := rows[r.id()]; return !has }) {
			return p.broken(&c.use)
		}
	}
	rows, err := p.replay(before, true, nil)
	for _, c := range p.rows {
		if row, has := rows[c.id()]; err != nil || !has || row != c.after {
			return p.broken(&c.use)
		}
	}
	if len(rows) != len(want) {
		return p.broken(nil)
	}
	return nil
}

// replay calls the function again, and returns all rows that it names. If only is not nil, no other row is changed.
func (p *put) replay(before map[rowID]rowtype.Row, atOnce bool, only *use) (map[rowID]rowtype.Row, error) {
	value, err := p.kind.decode(waltz.Committed{Header: p.kind.header, Data: p.data})
	if err != nil {
		return nil, err
	}
	rows := map[rowID]rowtype.Row{}
	var failed error
	change := func(w *write) {
		if _, has := rows[w.id()]; !has {
			rows[w.id()] = before[w.id()]
		}
		if failed == nil && (only == nil || only.id() == w.id()) {
			rows[w.id()], failed = w.compute(rows[w.id()])
		}
	}
	if atOnce {
		_, err = p.kind.writes(value, change)
	} else {
		var all []write
		all, err = p.kind.writes(value, nil)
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

func (p *put) broken(u *use) error {
	what := "which rows it changes"
	if u != nil {
		what = "what it does to " + u.String()
	}
	p.kind.tried.Store(0) // so that it is found each time
	return fmt.Errorf("the function of the kind %q is wrong: %s depends on another row, on the clock, on chance or on a variable: let the decision put all that it needs into the transaction", p.kind.name, what)
}
