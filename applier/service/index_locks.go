package service

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/inflight"
)

// ErrDuplicate is in the error of a decision that was declined because two rows would have the same
// value in a [Unique] index.
var ErrDuplicate = errors.New("is taken already")

// moveEntries computes what a transaction does to the indexes of its rows, and checks the unique ones.
func (d *Decision) moveEntries(p *model.Put) error {
	_, sandboxed := d.source.(*sandboxSource)
	examines := sandboxed || !p.Kind.Examined()
	for i := range p.Rows {
		r := &p.Rows[i]
		for _, ix := range r.Of.Table.Lookups {
			m, err := ix.Move(r.Key, r.Before, r.After)
			if err != nil {
				return err
			}
			if examines && !m.Repeatable(r.After) {
				return fmt.Errorf("the function of the index %s is wrong: its result depends on the clock, on chance or on a variable: return what the row has, such as a date, and ask for a range", ix)
			}
			if m.To.Member() && m.To.Home != r.Home {
				return fmt.Errorf("%s, but %s: the PartitionBy of an index must give the partition key of the row", r.Where(), m.To.Where())
			}
			if m.From.Member() || m.To.Member() {
				p.Moves = append(p.Moves, m)
			}
		}
	}
	for i := range p.Moves {
		if m := &p.Moves[i]; m.Claims() {
			if err := d.by.awaitIndexes(d.ctx); err != nil {
				return err
			}
			d.source.prefetchValue(d.by, &m.To.Use)
		}
	}
	for i := range p.Moves {
		if m := &p.Moves[i]; m.Claims() {
			if err := d.claim(p, m); err != nil {
				return err
			}
		}
	}
	return nil
}

// prefetchClaims asks for the unique values of the rows that are inserted, so that they are loaded with the rows.
func (d *Decision) prefetchClaims(writes []model.Write) error {
	for i := range writes {
		w := &writes[i]
		row, known := w.Result()
		for _, ix := range w.Of.Table.Lookups {
			if !known || !ix.Unique || w.Needs != model.NeedsMissing {
				continue
			}
			if err := d.by.awaitIndexes(d.ctx); err != nil {
				return err
			}
			if e, _ := ix.Entry(w.Key, row); e.Member() && e.Home == w.Home { // moveEntries reports mistakes
				d.source.prefetchValue(d.by, &e.Use)
			}
		}
	}
	return nil
}

// claim declines the decision if another row has a unique value when the transaction is applied.
func (d *Decision) claim(p *model.Put, m *model.Move) error {
	q := index.Whole(&m.To.Use)
	holders, err := d.listAfter(p, &q)
	if err != nil {
		return err
	}
	if len(holders.Members) > 1 {
		return Decline(model.Collision{Reason: fmt.Errorf("%s %w", &m.To.Use, ErrDuplicate)})
	}
	return nil
}

// valueChanges adds the values of indexes whose locks the transaction takes. Nobody can read their members
// while it is in flight: an append lock does not tell whether others have changed them, too.
func (d *Decision) valueChanges(all []inflight.Change) []inflight.Change {
	first := len(all)
	for i := range d.put.Moves {
		for _, u := range d.put.Moves[i].Locked(make([]model.Use, 0, 2)) {
			row := inFlightRow(&u)
			if !slices.ContainsFunc(all[first:], func(c inflight.Change) bool { return c.Row == row }) {
				all = append(all, inflight.Change{Row: row, Bytes: len(u.Key)})
			}
		}
	}
	return all
}
