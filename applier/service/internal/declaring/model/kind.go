package model

import (
	"context"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/internal/plain"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/waltz"
)

// Declaration is a kind of transaction as the application declares it.
type Declaration struct {
	Name   string
	Header waltz.Header
	Type   reflect.Type
	JSON   bool // the data is JSON
	Encode func(v any) ([]byte, error)
	Decode func(c waltz.Committed) (any, error)

	Subjects []*Subject
	// Write says what a transaction does to tables that Waltz keeps. It is nil without those.
	Write func(w *Writes, v any)
	// AlsoWrite is the function of a Follow beside an Apply, and AlsoChanges has its tables, which Subjects has too.
	AlsoWrite   func(w *Writes, v any)
	AlsoChanges []*Subject
	// Apply runs the application's own SQL. It is nil without that.
	Apply func(ctx context.Context, tx View, c waltz.Committed, v any) error
	// Changes returns the entities that Apply changes.
	Changes func(v any) []Change

	// Earlier says that Write is an earlier function of the kind with this Type, for the transactions
	// before the fence Before. Besides these, only Subjects is set.
	Earlier bool
	Before  int

	Report *Report // if it is set, the declaration is a report, and nothing else is set
	// Commits has names of kinds. Unless it is nil, the declaration is only that list.
	Commits []string

	OptionalFields []string // fields that its writers may stop filling
	OwnColumnsOnly bool     // see [Kind.PrivateIn]

	Ignored   bool     // the service skips the kind; only Name and Header are set
	IgnoredAs string   // the argument of Ignore, which may be a prefix
	Ignoring  []string // fields, tables and entities that the kind skips on purpose
	OwnFields []string // fields that other services may skip
	FromNowOn bool     // the tables don't need the transactions that have passed
	Unlocked  bool     // transactions are applied even without the locks of their rows
	Follows   bool     // another service appends them, in any partition; Unlocked is set, too
}

// Ignores reports whether the kind skips a field, a table or an entity on purpose.
func (d *Declaration) Ignores(name string) bool { return shape.Covers(d.Ignoring, name) }

// Kind is a kind of transaction of an open service.
type Kind struct {
	Declaration
	Shape *shape.Shape
	Plain bool   // its values have no pointers, so they can be shared
	Rules []Rule // its earlier functions, the oldest first

	Unlisted bool // the service lists the kinds that it commits, and this is not among them

	exact    *shape.Exact // nil: each value must be read back
	examined atomic.Int32 // number of decisions for which Write was examined
	room     atomic.Int32 // how many writes to allocate: the most so far, up to roomMax
}

func newKind(d Declaration) *Kind {
	k := &Kind{Declaration: d, Shape: shape.Of(d.Type, d.JSON), Plain: plain.Is(d.Type)}
	if k.JSON {
		k.exact = k.Shape.Exact(k.Type)
	}
	return k
}

// ChangesTables reports whether the kind changes a table that Waltz keeps.
func (k *Kind) ChangesTables() bool {
	return slices.ContainsFunc(k.Subjects, func(s *Subject) bool { return s.Table != nil })
}

// UndeclaredTable returns a table that the kind changes and an entity reads, unless the kind says which
// entities it changes. Otherwise it returns nil.
func (k *Kind) UndeclaredTable(entity *Subject) *Table {
	if k.Changes != nil {
		return nil
	}
	for _, s := range k.Subjects {
		if entity.Entity.Names(s.Table.Name) {
			return s.Table
		}
	}
	return nil
}

// merge makes one kind of an Apply, an On and a Follow.
func (k *Kind) merge(other Declaration) {
	switch {
	case other.Follows:
		k.AlsoWrite = other.Write
		k.AlsoChanges = other.Subjects
		other.Unlocked = false
	case other.Write != nil:
		k.Write = other.Write
	default:
		k.Apply = other.Apply
		k.Changes = other.Changes
	}
	k.Subjects = slices.Concat(k.Subjects, other.Subjects)
	k.Ignoring = slices.Concat(k.Ignoring, other.Ignoring)
	k.OwnFields = slices.Concat(k.OwnFields, other.OwnFields)
	k.OptionalFields = slices.Concat(k.OptionalFields, other.OptionalFields)
	k.OwnColumnsOnly = k.OwnColumnsOnly || other.OwnColumnsOnly
	k.FromNowOn = k.FromNowOn || other.FromNowOn
	k.Unlocked = k.Unlocked || other.Unlocked
}
