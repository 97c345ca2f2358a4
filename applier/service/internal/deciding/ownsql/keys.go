package ownsql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/spelling"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// collation is how the database compares the keys of an entity. Package spelling explains the claims.
type collation struct {
	columns  []*spelling.Column
	judges   []*spelling.Judge // none if all comparisons are exact
	owned    spelling.Owned
	caughtUp atomic.Bool // the tables have the spellings of all transactions from before Open
}

// unsettled reports whether the database must be asked about a key.
func (sp *collation) unsettled(key string) bool {
	return slices.ContainsFunc(sp.judges, func(j *spelling.Judge) bool { return j.Concerns(key) }) && !sp.owned.Has(key)
}

// checkKeys refuses a decision that uses a key if an equal one under the collation came first. If the
// decision has put a transaction, it claims its keys, all or none.
func (c *Checker) checkKeys(ctx context.Context, d Decision) error {
	if len(c.collations) == 0 {
		return nil
	}
	claim := d.Put != nil
	open, err := c.unsettledKeys(d)
	if err != nil || len(open) == 0 {
		return err
	}
	for _, u := range open {
		if sp := c.collations[u.Of.LockName]; !sp.caughtUp.Load() {
			if _, err := c.Tables.CatchUp(ctx); err != nil {
				return err
			}
			sp.caughtUp.Store(true)
		}
	}
	var owned []*model.Use
	var last *model.Use
	err = c.Tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
		owned = nil
		for _, last = range open {
			owns, err := c.judge(ctx, tx.Conn(), last, claim)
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
	case errors.Is(err, spelling.ErrUnfit), c.dry.Misfit(err) != "":
		if !claim {
			return nil // the decision has its own reason
		}
		return refusedKey(last, spelling.ErrUnfit)
	case err != nil:
		return fmt.Errorf("check the spelling of a key: %w", err)
	}
	for _, u := range owned {
		c.collations[u.Of.LockName].owned.Add(u.Key)
	}
	return nil
}

// unsettledKeys returns the keys of a decision that are not known to be owned. They are sorted, so that claims don't deadlock.
func (c *Checker) unsettledKeys(d Decision) (open []*model.Use, _ error) {
	for i := range d.Reads {
		u := &d.Reads[i].Use
		if sp := c.collations[u.Of.LockName]; sp != nil && sp.unsettled(u.Key) {
			open = append(open, u)
		}
	}
	for i := 0; d.Put != nil && i < len(d.Put.Entities); i++ {
		u := &d.Put.Entities[i].Use
		sp := c.collations[u.Of.LockName]
		switch {
		case sp == nil:
		case slices.ContainsFunc(sp.columns, func(column *spelling.Column) bool { return column.Cuts(u.Key) }):
			return nil, refusedKey(u, spelling.ErrUnfit)
		case u.Key == "" && !slices.ContainsFunc(sp.columns, (*spelling.Column).HoldsEmpty): // it stands for no entity
		case sp.unsettled(u.Key):
			open = append(open, u)
		}
	}
	order := func(a, b *model.Use) int {
		return cmp.Or(cmp.Compare(a.Of.LockName, b.Of.LockName), cmp.Compare(a.Key, b.Key))
	}
	slices.SortFunc(open, order)
	return slices.CompactFunc(open, func(a, b *model.Use) bool { return order(a, b) == 0 }), nil
}

// judge reports whether a spelling owns its key.
func (c *Checker) judge(ctx context.Context, conn sqltable.Conn, u *model.Use, claim bool) (bool, error) {
	all := true
	for _, j := range c.collations[u.Of.LockName].judges {
		if !j.Concerns(u.Key) {
			continue
		}
		owns, err := j.Owns(ctx, conn, u.Key, func(held string) bool { return c.means(held, u) })
		if err == nil && !owns && claim {
			err = j.Claim(ctx, conn, u.Key)
			owns = true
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
func (c *Checker) means(held string, u *model.Use) (does bool) {
	if u.Of.Entity.Normalize(held) == u.Key {
		return true
	}
	for _, k := range c.Program.Kinds {
		if k.Changes == nil {
			continue
		}
		_ = model.Recovered(func() error { // a function that can't take such a transaction tells nothing
			v := reflect.New(k.Type).Elem()
			fill(v, held, fillDepth)
			does = does || slices.ContainsFunc(k.Changes(v.Interface()), func(e model.Change) bool { return e.Lock == u.Lock })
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

// ClaimKeys claims the keys of a batch. So a rebuild gives each key to the spelling that the log has, also if
// its row is gone or its column does not keep it.
func (c *Checker) ClaimKeys(ctx context.Context, tx model.View, batch []*model.Transaction) error {
	for name, sp := range c.collations {
		if len(sp.judges) == 0 {
			continue
		}
		var keys []string
		for _, t := range batch {
			for i := range t.Entities {
				if u := &t.Entities[i].Use; u.Of.LockName == name && sp.unsettled(u.Key) {
					keys = append(keys, u.Key)
				}
			}
		}
		for _, j := range sp.judges {
			if err := j.Record(ctx, tx.Conn(), keys); err != nil {
				return err
			}
		}
	}
	return nil
}
