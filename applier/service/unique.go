package service

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// Unique is an index in which no two rows of a table have the same value. V is the type of the values.
// It keeps nothing itself, so it may be used concurrently.
type Unique[K comparable, R, V any] struct{ of lookup[K, R, V] }

// NewUnique adds a unique index to a table. Call it before the table is used, best beside [NewTable]. A
// decision that would give two rows the same value is declined with [ErrDuplicate].
//
// value returns the value of a row, or false if the row has none. The function must depend on nothing else, and never
// change its results: for another function, choose another name. A value is a string, a number, a bool, a
// time, a UUID, or a struct of these. Strings are equal only if all their bytes are.
//
// docs/services/tables.md has the limits, and docs/services/deploys.md says how to add an index to a live service.
func NewUnique[K comparable, R, V any](t *Table[K, R], name string, value func(key K, row R) (V, bool)) *Unique[K, R, V] {
	return &Unique[K, R, V]{newLookup(t, &model.Index{Name: name, Unique: true}, unordered(value))}
}

// PartitionBy says that a value is unique within its partition key. The index of a table with
// [Table.PartitionBy] needs this call, and partitionKey must give the same result as the table's function does for the
// value's row. Call it before Open. It returns u.
func (u *Unique[K, R, V]) PartitionBy(partitionKey func(V) string) *Unique[K, R, V] {
	u.of.partitionBy(partitionKey)
	return u
}

// Find returns in a decision the row that has a value. If another transaction takes the value, gives it up
// or changes that row before the commit, the decision is made again.
func (u *Unique[K, R, V]) Find(d *Decision, value V) (e Entry[K, R], found bool, _ error) {
	use, err := u.of.use(value)
	if err != nil {
		return e, false, d.fail(err)
	}
	q := index.Whole(&use)
	r, err := d.list(&q)
	if err != nil || len(r.Members) == 0 {
		return e, false, err
	}
	if e, err = u.holder(&use, r.Members); err != nil {
		return e, false, d.fail(err)
	}
	e.Row, err = u.of.table.Read(d, e.Key) // with its own lock, and as a transaction in flight leaves it
	return e, err == nil, err
}

// Read is like [Unique.Find]. If no row has the value, the error is one of [NotFound], which the decision
// can return as it is.
func (u *Unique[K, R, V]) Read(d *Decision, value V) (Entry[K, R], error) {
	e, found, err := u.Find(d, value)
	if err == nil && !found {
		use, _ := u.of.use(value) // Find has checked it
		err = model.Missing(&use)
	}
	return e, err
}

// Get returns the row that has a value, outside of a decision. Otherwise it is like [Table.Get].
func (u *Unique[K, R, V]) Get(ctx context.Context, s *Service, value V) (e Entry[K, R], _ error) {
	in := s.current()
	use, err := u.of.use(value)
	if err != nil || in.decider.within(ctx, "Unique.Get", &use, func(d *Decision) { e, err = u.Read(d, value) }) {
		return e, err
	}
	q := index.Whole(&use)
	r, err := in.decider.getList(ctx, &q)
	if err != nil {
		return e, err
	}
	if len(r.Members) == 0 {
		return e, model.Missing(&use)
	}
	return u.holder(&use, r.Members)
}

// In returns the row of a sandbox that has a value.
func (u *Unique[K, R, V]) In(b *Sandbox, value V) (e Entry[K, R], found bool) {
	e, found, _ = u.Find(b.reader(), value) // a value that is invalid has no row
	return e, found
}

// holder returns the only member of a value. Another program may have written a second one.
func (u *Unique[K, R, V]) holder(value *model.Use, members []index.Member) (e Entry[K, R], _ error) {
	if len(members) > 1 {
		return e, fmt.Errorf("%s is not unique: the rows %.100q and %.100q have this value, because a writer has not checked the index: give one of the rows another value", value, members[0].Key, members[1].Key)
	}
	err := u.of.table.unpackEntry(members[0].Key, members[0].Row, &e)
	return e, err
}

// Lock returns the lock of a value. A program that does not use this package takes it for write when a row
// gets the value, and for append when a row gives it up.
func (u *Unique[K, R, V]) Lock(value V) (waltz.LockID, error) { return u.of.lock(value) }
