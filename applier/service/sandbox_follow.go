package service

import (
	"reflect"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// given applies a transaction that has happened before.
func (b *Sandbox) given(value any) error {
	k := b.decider.program.ByType[reflect.TypeOf(value)]
	if k != nil && k.Foreign() {
		return b.follow(k, value)
	}

	_, err := b.When(func(d *Decision) error {
		if k != nil && k.Unlisted { // another service has committed it
			return d.putAs(k, value)
		}
		return d.Put(value)
	})
	return err
}

// follow applies a transaction of another service. Its error would be that of a dead letter.
func (b *Sandbox) follow(k *model.Kind, value any) error {
	p, err := k.Prepare(value)
	if err != nil {
		return err
	}
	if err := b.changeFollowed(p); err != nil {
		return err
	}
	if conflict := b.order.Check(b.Partition, p.Parsed, len(p.Data)); conflict != nil {
		return conflict
	}
	b.commit(p)
	return nil
}

// changeFollowed computes the rows and the entries after a transaction, and examines its function.
func (b *Sandbox) changeFollowed(p *model.Put) (err error) {
	before := map[model.RowID]rowtype.Row{}
	places := map[model.RowID]int{}
	for i := range p.Writes {
		w := &p.Writes[i]
		if _, has := places[w.ID()]; !has {
			row := b.state.rows[w.ID()]
			before[w.ID()] = row
			places[w.ID()] = len(p.Rows)
			p.Rows = append(p.Rows, model.ChangedRow{Use: w.Use, Before: row, After: row})
		}
		r := &p.Rows[places[w.ID()]]
		if r.After, err = w.Apply(r.After); err != nil {
			return err
		}
	}
	for _, r := range p.Rows {
		for _, ix := range r.Of.Table.Lookups {
			m, err := ix.Move(r.Key, r.Before, r.After)
			if err != nil {
				return err
			}
			p.Moves = append(p.Moves, m)
		}
	}
	return p.Examine(before, len(p.Rows))
}
