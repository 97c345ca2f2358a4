package service

import (
	"context"
	"fmt"
	"reflect"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// Group is an index that lists the rows of a table which have the same value, such as the orders of a
// customer. V is the type of the values, and O that of what the rows are sorted by. It keeps nothing
// itself, so it may be used concurrently.
type Group[K comparable, R, V, O any] struct{ of lookup[K, R, V] }

// NewGroup adds an index to a table that lists rows in the order of their keys. Call it before the table is
// used, best beside [NewTable]. value returns the value of a row, or false if the row is in no group.
// [NewUnique] has the rules for that function.
func NewGroup[K comparable, R, V any](t *Table[K, R], name string, value func(key K, row R) (V, bool)) *Group[K, R, V, K] {
	return &Group[K, R, V, K]{newLookup(t, &model.Index{Name: name}, unordered(value))}
}

// NewSortedGroup is like [NewGroup], and its function also returns a row's sort key. A sort key may have the same
// types as an index value. A struct is sorted by its fields, strings by their bytes, and nil comes first. Rows with
// equal sort keys are ordered by their primary keys.
func NewSortedGroup[K comparable, R, V, O any](t *Table[K, R], name string, value func(key K, row R) (V, O, bool)) *Group[K, R, V, O] {
	return &Group[K, R, V, O]{newLookup(t, &model.Index{Name: name, OrderType: reflect.TypeFor[O]()}, value)}
}

// NewKeyGroup is like [NewGroup], for a value that follows from the key, such as the order of an order's
// line. It is quicker, because [Table.Put] and [Table.Delete] need not read the old row.
func NewKeyGroup[K comparable, R, V any](t *Table[K, R], name string, value func(key K) V) *Group[K, R, V, K] {
	compute := func(key K, _ R) (V, struct{}, bool) { return value(key), struct{}{}, true }
	return &Group[K, R, V, K]{newLookup(t, &model.Index{Name: name, ByKey: true}, compute)}
}

// PartitionBy says in which partition key a group lies. The index of a table with [Table.PartitionBy] needs this
// call, and partitionKey must give the same result as the table's function does for the group's rows. Call it before
// Open. It returns g.
func (g *Group[K, R, V, O]) PartitionBy(partitionKey func(V) string) *Group[K, R, V, O] {
	g.of.partitionBy(partitionKey)
	return g
}

// Range chooses rows of a group by what they are sorted by. The zero Range has all, in ascending order.
type Range[O any] struct {
	// From is the lowest to include, and Before the lowest to exclude. nil is no bound.
	From, Before *O
	// Descending begins with the highest.
	Descending bool
	// Limit is the largest number of rows. 0 is no limit.
	Limit int
	// Cursor continues a list: it is [Page.Next] of the page before, with the same value and direction.
	// Any other is refused with [Invalid].
	Cursor string
}

// Page has rows of a group, in order.
type Page[K comparable, R any] struct {
	Entries []Entry[K, R] `json:"entries"`
	// Next is the cursor of the next page, or "" if this is the last page. A cursor is safe in a URL. It is not
	// encrypted, and contains the primary key and the sort key of the last row.
	Next string `json:"next,omitempty"`
}

// List returns rows of a group in a decision. It takes one lock, however long the list is. If another
// transaction adds, changes or removes any row of the group before the commit, the decision is made again.
func (g *Group[K, R, V, O]) List(d *Decision, value V, r Range[O]) (Page[K, R], error) {
	q, err := g.query(value, &r)
	if err != nil {
		return Page[K, R]{}, d.fail(err)
	}
	found, err := d.list(q)
	if err != nil {
		return Page[K, R]{}, err
	}
	page, err := g.page(q, found)
	if err != nil {
		return page, d.fail(err)
	}
	return page, nil
}

// First is like [Group.List], for the first row of a range.
func (g *Group[K, R, V, O]) First(d *Decision, value V, r Range[O]) (e Entry[K, R], found bool, _ error) {
	r.Limit = 1
	page, err := g.List(d, value, r)
	if len(page.Entries) == 0 {
		return e, false, err
	}
	return page.Entries[0], true, nil
}

// Get returns rows of a group outside of a decision. Each page is of one moment, and has the effects of
// everything that was committed before the call. Otherwise it is like [Table.Get]. A page of up to 64 rows
// comes from the memory, so it is much quicker than [Service.Read].
func (g *Group[K, R, V, O]) Get(ctx context.Context, s *Service, value V, r Range[O]) (page Page[K, R], _ error) {
	in := s.current()
	q, err := g.query(value, &r)
	if err != nil || in.decider.within(ctx, "Group.Get", &q.Value, func(d *Decision) { page, err = g.List(d, value, r) }) {
		return page, err
	}
	found, err := in.decider.getList(ctx, q)
	if err != nil {
		return page, err
	}
	return g.page(q, found)
}

// In returns all rows of a group in a sandbox.
func (g *Group[K, R, V, O]) In(b *Sandbox, value V) []Entry[K, R] {
	q, err := g.query(value, &Range[O]{})
	if err != nil { // a value that is invalid has no rows
		return nil
	}
	found, _ := b.decider.listFrom(context.Background(), &b.state, q) // a sandbox can't fail
	page, _ := g.page(q, found)
	return page.Entries
}

// Lock returns the lock of a group. A program that does not use this package takes it for append when it
// adds, changes or removes a row of the group.
func (g *Group[K, R, V, O]) Lock(value V) (waltz.LockID, error) { return g.of.lock(value) }

func (g *Group[K, R, V, O]) query(value V, r *Range[O]) (*index.Query, error) {
	use, err := g.of.use(value)
	if err != nil {
		return nil, err
	}
	if r.Limit < 0 {
		return nil, Invalid(fmt.Errorf("the limit of a list is %d: want at least 1, or 0 for all rows", r.Limit))
	}
	q := index.Whole(&use)
	q.Limit = r.Limit
	q.Span.Descending = r.Descending
	if r.From != nil {
		q.Span.From, err = g.of.index.Bound(reflect.ValueOf(r.From).Elem())
	}
	if r.Before != nil && err == nil {
		q.Span.Before, err = g.of.index.Bound(reflect.ValueOf(r.Before).Elem())
	}
	if r.Cursor == "" || err != nil {
		return &q, err
	}
	if q.Span, err = q.Span.Continue(r.Cursor); err != nil {
		return nil, Invalid(err)
	}
	return &q, nil
}

func (g *Group[K, R, V, O]) page(q *index.Query, found index.Result) (Page[K, R], error) {
	page := Page[K, R]{Entries: make([]Entry[K, R], len(found.Members))}
	for i, m := range found.Members {
		if err := g.of.table.unpackEntry(m.Key, m.Row, &page.Entries[i]); err != nil {
			return Page[K, R]{}, err
		}
	}
	if found.More {
		page.Next = q.Span.Cursor(found.Members[len(found.Members)-1].Position)
	}
	return page, nil
}
