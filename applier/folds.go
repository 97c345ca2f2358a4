package applier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// This file applies the handlers of values.

// valuesLinger is the default of Options.Linger for a view with values, whose decisions don't wait for the tables.
const valuesLinger = 25 * time.Millisecond

// valueHandler is what a handler of [Value.On] has beside the others.
type valueHandler struct {
	declared  *values.Declaration
	function  string
	bucketFor func(*values.Table) bucket
}

// folding is the bucket of such a handler.
type folding interface {
	changes(record int) ([]values.Change, error)
}

type folds[T any] struct {
	records[T]
	table  *values.Table
	fold   func(*values.Table, T) ([]values.Change, error)
	folded []folded
}

type folded struct {
	changes []values.Change
	err     error // it counts only when the transaction is applied
}

func (f *folds[T]) add(c waltz.Committed, before bucket) error {
	if err := f.records.add(c, before); err != nil {
		return err
	}
	changes, err := f.foldLast(c.Partition)
	f.folded = append(f.folded, folded{changes, err})
	return nil
}

func (f *folds[T]) foldLast(p waltz.Partition) (changes []values.Change, err error) {
	defer recoverInto(&err)
	changes, err = f.fold(f.table, f.all[len(f.all)-1].Value)
	for i := 0; err == nil && i < len(changes); i++ {
		err = changes[i].CheckPartition(p)
	}
	return changes, err
}

func (f *folds[T]) changes(record int) ([]values.Change, error) {
	return f.folded[record].changes, f.folded[record].err
}

func (f *folds[T]) apply(ctx context.Context, _ any, from, to int) error {
	for _, one := range f.folded[from:to] {
		if one.err != nil {
			return one.err
		}
		if err := values.WritesOf(ctx).Apply(one.changes); err != nil {
			return err
		}
	}
	return nil
}

func (f *folds[T]) reset() {
	f.records.reset()
	clear(f.folded)
	f.folded = f.folded[:0]
}

// openValues finds the values of the handlers in the database. It returns nil if there are none.
func (a *engine) openValues(ctx context.Context) (*values.Set, error) {
	o := values.Options{DB: a.db, View: a.kinds.View, Instance: a.o.Instance, Logger: a.logger, Functions: map[*values.Declaration][]values.Function{}}
	for _, h := range a.handlers {
		if v := h.value; v != nil {
			if slices.ContainsFunc(o.Functions[v.declared], func(f values.Function) bool { return f.Header == h.headers[0] }) {
				return nil, fmt.Errorf("the value of the table %s has two handlers for the kind %q: pass only one, which makes all changes", v.declared.Table, h.kind)
			}
			o.Declared = xslices.AppendNew(o.Declared, v.declared)
			o.Functions[v.declared] = append(o.Functions[v.declared], values.Function{Header: h.headers[0], Name: v.function})
		}
	}
	if len(o.Declared) == 0 {
		return nil, nil
	}
	if a.o.Policy == PolicySkip {
		return nil, errors.New("a view with values can't have PolicySkip, because its memory would count what its tables leave out: choose PolicyDeadLetter")
	}
	if a.log.Partitions() > 1 {
		source := a.log
		if replay, is := source.(interface{ Original() Log }); is {
			source = replay.Original()
		}
		log, can := source.(interface{ Unwrap() *waltz.Client })
		if !can {
			return nil, errors.New("values need the log's client to find their partitions: use FromClient")
		}
		o.Client = log.Unwrap()
	}

	set, err := values.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	for i := range a.handlers {
		if v := a.handlers[i].value; v != nil {
			t, _ := set.Table(v.declared) // it was just declared
			a.handlers[i].bucket = func() bucket { return v.bucketFor(t) }
		}
	}
	if a.o.Linger == 0 {
		a.o.Linger = valuesLinger
	}
	return set, nil
}

// changesOf returns what the transaction in some buckets does to values.
func changesOf(buckets []bucket) (all []values.Change, _ error) {
	for _, b := range buckets {
		f, is := b.(folding)
		if !is {
			continue
		}
		changes, err := f.changes(0)
		if err != nil {
			return nil, err
		}
		if all != nil {
			changes = slices.Concat(all, changes)
		}
		all = changes
	}
	return all, nil
}

// wantValues lets the rows that some calls change be loaded together.
func (b *batch) wantValues(ctx context.Context, calls []call) {
	writes := values.WritesOf(ctx)
	for i := 0; writes != nil && i < len(calls); i++ {
		if f, is := b.buckets[calls[i].handler].(folding); is && !calls[i].held {
			changes, _ := f.changes(int(calls[i].record)) // its call returns the error
			writes.Want(changes)
		}
	}
}

// wantAlone is like [batch.wantValues], for the buckets of one transaction.
func wantAlone(ctx context.Context, buckets []bucket) {
	if writes := values.WritesOf(ctx); writes != nil {
		changes, _ := changesOf(buckets) // its bucket returns the error
		writes.Want(changes)
	}
}

// workFunc calls handlers in an SQL transaction.
type workFunc = func(ctx context.Context, tx any) error

// withWrites returns the context and the work for an SQL transaction whose handlers may change values.
func (a *engine) withWrites(ctx context.Context, writes *values.Writes, work workFunc) (context.Context, workFunc) {
	ctx = guard.WithWatcher(ctx, writes.Watcher(guard.WatcherOf(ctx)))
	return ctx, func(ctx context.Context, tx any) error {
		return writes.Run(ctx, a.connOf(tx), func(ctx context.Context) error { return work(ctx, tx) })
	}
}

// stepWithValues does a step of a view with values. The rows that it loads are compared with the memory.
func (p *partition) stepWithValues(ctx context.Context, s *driver.Step[any]) error {
	a := p.a
	writes := &values.Writes{Set: a.values, Singly: s.Decisive}
	if a.memory != nil && s.Retried == nil {
		at := txcontext.State{Mark: s.Old, Stamp: s.OldStamp, Epoch: s.Epoch}
		writes.Loaded = func(t *values.Table, rows map[string]rowtype.Row) {
			if !a.memory.Compare(p.ref.Partition, at, t, rows) {
				a.noteDifference(t.Table)
			}
		}
	}

	step := *s
	ctx, step.Work = a.withWrites(ctx, writes, s.Work)
	return a.applyStep(ctx, &step)
}

// connOf makes a connection of the handle of a handler or of a snapshot.
func (a *engine) connOf(handle any) sqltable.Conn {
	if db, has := a.db.(interface {
		Conn(handle any) sqltable.Conn
	}); has {
		return db.Conn(handle)
	}
	return sqltable.Standard(handle.(sqltable.Handle))
}

// noteDifference is called if a value in memory differs from its row.
func (a *engine) noteDifference(table string) {
	if !a.values.InMemory() { // then it is not used, and will be forgotten
		return
	}
	a.memory.Forget()
	a.values.Dispute()
	a.guards.tables.Raise("value "+table, fmt.Sprintf("A value in memory has differed from its row in the table %s, so decisions may have used a wrong value. "+
		"Either a function of On depends on more than its event, such as the clock, or a trigger, a person or a migration without a pause has changed the row, "+
		"or two instances have different functions with the same Revision. Verify the view.", table))
}

// noteUnlocked is called if a transaction has changed a value without its lock.
func (a *engine) noteUnlocked(table string, h waltz.Header) {
	if a.guards.test != nil { // a test gives its events without locks
		return
	}
	a.guards.tables.Raise("lock of "+table, fmt.Sprintf("A transaction of the kind %q has changed a row of the table %s without its lock, so decisions of that moment may have missed it. "+
		"Its writer must take the lock that the value's method Lock returns. If it takes one with another name, give the value that name with LockedBy.", a.handledKind(h), table))
}
