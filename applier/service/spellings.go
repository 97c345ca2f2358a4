package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/spelling"
)

// spellings is how the database compares the keys of an entity. Package spelling explains the claims.
type spellings struct {
	columns  []*spelling.Column
	judges   []*spelling.Judge // none if all comparisons are exact
	owned    spelling.Owned
	caughtUp atomic.Bool // the tables have the spellings of all transactions from before Open
}

// unsettled reports whether the database must be asked about a key.
func (sp *spellings) unsettled(key string) bool {
	return slices.ContainsFunc(sp.judges, func(j *spelling.Judge) bool { return j.Concerns(key) }) && !sp.owned.Has(key)
}

// checkSpellings refuses a decision that uses a key which another spelling owns. With claim, it makes the decision's
// spellings the owners, all or none.
func (d *Decision) checkSpellings(claim bool) error {
	if len(d.s.checks.spellings) == 0 {
		return nil
	}
	open, err := d.unsettledKeys(claim)
	if err != nil || len(open) == 0 {
		return err
	}
	for _, u := range open {
		if sp := d.s.checks.spellings[u.of.name]; !sp.caughtUp.Load() {
			if err := d.s.CatchUp(d.ctx); err != nil {
				return err
			}
			sp.caughtUp.Store(true)
		}
	}
	var owned []*use
	var last *use
	err = d.s.aside(d.ctx, true, func(ctx context.Context, tx View) error {
		owned = nil
		for _, last = range open {
			owns, err := d.s.judge(ctx, conn{tx.sql}, last, claim)
			if err != nil {
				return err
			}
			if owns {
				owned = append(owned, last)
			}
		}
		return nil
	})
	switch {
	case errors.Is(err, spelling.ErrTaken):
		return refusedKey(last, spelling.ErrTaken)
	case errors.Is(err, spelling.ErrUnfit), d.s.misfit(err) != "":
		if !claim {
			return nil // the decision has its own reason
		}
		return refusedKey(last, spelling.ErrUnfit)
	case err != nil:
		return fmt.Errorf("check the spelling of a key: %w", err)
	}
	for _, u := range owned {
		d.s.checks.spellings[u.of.name].owned.Add(u.key)
	}
	return nil
}

// unsettledKeys returns the keys of a decision that are not known to be owned. They are sorted, so that claims don't deadlock.
func (d *Decision) unsettledKeys(changed bool) (open []*use, _ error) {
	for i := range d.reads {
		u := &d.reads[i].use
		if sp := d.s.checks.spellings[u.of.name]; sp != nil && sp.unsettled(u.key) {
			open = append(open, u)
		}
	}
	for i := 0; changed && i < len(d.put.entities); i++ {
		u := &d.put.entities[i].use
		sp := d.s.checks.spellings[u.of.name]
		switch {
		case sp == nil:
		case slices.ContainsFunc(sp.columns, func(c *spelling.Column) bool { return c.Cuts(u.key) }):
			return nil, refusedKey(u, spelling.ErrUnfit)
		case u.key == "" && !slices.ContainsFunc(sp.columns, (*spelling.Column).HoldsEmpty): // it stands for no entity
		case sp.unsettled(u.key):
			open = append(open, u)
		}
	}
	order := func(a, b *use) int { return cmp.Or(cmp.Compare(a.of.name, b.of.name), cmp.Compare(a.key, b.key)) }
	slices.SortFunc(open, order)
	return slices.CompactFunc(open, func(a, b *use) bool { return order(a, b) == 0 }), nil
}

// judge reports whether a spelling owns its key.
func (s *Service) judge(ctx context.Context, c conn, u *use, claim bool) (bool, error) {
	all := true
	for _, j := range s.checks.spellings[u.of.name].judges {
		if !j.Concerns(u.key) {
			continue
		}
		owns, err := j.Owns(ctx, c, u.key, func(held string) bool { return s.means(held, u) })
		if err == nil && !owns && claim {
			owns, err = true, j.Claim(ctx, c, u.key)
		}
		if err != nil {
			return false, err
		}
		all = all && owns
	}
	return all, nil
}

// means reports whether the program makes a key of a text in its tables. A table may have "Ada" while
// the key is always "ada", because of Normalize, or because the function of a Changes folds it.
func (s *Service) means(held string, u *use) (does bool) {
	if u.of.entity.normalText(held) == u.key {
		return true
	}
	for _, k := range s.events.all {
		if k.changes == nil {
			continue
		}
		_ = unpanicked(func() error { // a function that can't take such a transaction tells nothing
			v := reflect.New(k.value).Elem()
			fill(v, held, fillDepth)
			does = does || slices.ContainsFunc(k.changes(v.Interface()), func(c change) bool { return c.lock == u.lock })
			return nil
		})
	}
	return does
}

// fillDepth ends fill in a type that contains itself.
const fillDepth = 6

// fill sets all texts in a value.
func fill(v reflect.Value, text string, depth int) {
	switch kind := v.Kind(); {
	case depth == 0:
	case kind == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), text, depth-1)
		}
	case !v.CanSet():
	case kind == reflect.String:
		v.SetString(text)
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), text, depth-1)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), text, depth-1)
	}
}

// recordSpellings claims the keys of a batch. So a rebuild gives each key to the spelling that the log has, also if
// its row is gone or its column does not keep it.
func (s *Service) recordSpellings(ctx context.Context, tx View, batch []*decoded) error {
	for name, sp := range s.checks.spellings {
		if len(sp.judges) == 0 {
			continue
		}
		var keys []string
		for _, d := range batch {
			for i := range d.entities {
				if u := &d.entities[i].use; u.of.name == name && sp.unsettled(u.key) {
					keys = append(keys, u.key)
				}
			}
		}
		for _, j := range sp.judges {
			if err := j.Record(ctx, conn{tx.sql}, keys); err != nil {
				return err
			}
		}
	}
	return nil
}
