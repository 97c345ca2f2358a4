package memory

import (
	"context"
	"fmt"
	"hash/maphash"
	"reflect"
	"runtime/debug"

	"github.com/waltz-log/waltz/applier/internal/plain"
	"github.com/waltz-log/waltz/waltz"
)

// Entity is a kind of thing that is decided on, such as an account. S is the type with which the
// tables are read, K is the type of an entity's key, and V that of its value. An Entity keeps nothing,
// so several views can use it at the same time.
type Entity[S any, K comparable, V any] struct{ *kind }

// kind is an Entity of any type.
type kind struct {
	name string
	seed maphash.Seed // for its keys
	// kept is false if the value has pointers, slices or maps. Contexts could change what they point
	// to, so each one gets a value of its own.
	kept bool
	read any              // a reader[S]
	key  func(entity) any // for messages
	bulk bool             // reading many costs hardly more than reading one
	// bytes returns the size of a value. It is nil unless the entity is Immutable.
	bytes func(value any) int
}

// reader reads the values of entities into a map.
type reader[S any] func(ctx context.Context, s S, all []entity, found map[entity]any) error

// entity is one entity. A key that is a string or an int64 is not put into an interface, which would cost an
// allocation, and time in each map.
type entity struct {
	kind   *kind
	text   string
	number int64
	other  any
}

func (e entity) of() *kind      { return e.kind }
func (e entity) String() string { return fmt.Sprintf("%s %v", e.kind.name, e.kind.key(e)) }

func (e Entity[S, K, V]) id(key K) entity {
	switch k := any(&key).(type) {
	case *string:
		return entity{kind: e.kind, text: *k}
	case *int64:
		return entity{kind: e.kind, number: *k}
	}
	return entity{kind: e.kind, other: key}
}

func keyOf[K comparable](e entity) (key K) {
	switch k := any(&key).(type) {
	case *string:
		*k = e.text
	case *int64:
		*k = e.number
	default:
		key, _ = e.other.(K) // if K is an interface, it can be nil
	}
	return key
}

// NewEntity describes a kind of entity. name is for messages.
//
// load reads values from the tables. Entities that it leaves out have the zero value. A value stays in
// memory until a transaction changes the entity, so load must not depend on anything else, such as the
// time. ctx is not that of a caller.
//
// Values are kept in memory if V has no pointers, slices or maps. Others are read from the tables
// each time.
func NewEntity[S any, K comparable, V any](name string, load func(ctx context.Context, s S, keys []K) (map[K]V, error)) Entity[S, K, V] {
	return Entity[S, K, V]{&kind{name: name, seed: maphash.MakeSeed(), key: func(e entity) any { return keyOf[K](e) }, kept: plain.Is(reflect.TypeFor[V]()), read: reader[S](func(ctx context.Context, s S, all []entity, found map[entity]any) error {
		keys := make([]K, len(all))
		for i, e := range all {
			keys[i] = keyOf[K](e)
		}
		values, err := load(ctx, s, keys)
		for _, e := range all {
			found[e] = values[keyOf[K](e)]
		}
		return err
	})}}
}

// InBulk says that load reads all its keys with one query. Then it pays to let requests gather while one query is under
// way. Call it before the entity is used. It returns e.
func (e Entity[S, K, V]) InBulk() Entity[S, K, V] {
	e.bulk = true
	return e
}

// Get returns the value of an entity. Execute must return the error, and is called again if the value
// has changed since it began.
func (e Entity[S, K, V]) Get(ctx context.Context, r *Reads[S], key K) (value V, err error) {
	v, err := r.get(ctx, e.id(key))
	if err != nil {
		return value, err
	}
	value, _ = v.(V) // if V is an interface, v can be nil
	return value, nil
}

// Blocked returns a *txcontext.IncompleteError if a dead letter is known to change an entity. Get does that,
// too. Blocked is for entities that a transaction changes without reading them.
func (e Entity[S, K, V]) Blocked(r *Reads[S], key K) error {
	r.p.mu.RLock()
	defer r.p.mu.RUnlock()
	if r.p.letters.open == 0 {
		return nil
	}
	if open := r.p.letters.of(e.id(key)); open > 0 {
		return r.incomplete(e.id(key), open)
	}
	return nil
}

// Shared reports whether contexts share the values. They do if V has no pointers, slices or maps.
func (e Entity[S, K, V]) Shared() bool { return e.kept }

// Ask says that Get will soon be called for some entities. Those that are not in memory are then read
// together.
func (e Entity[S, K, V]) Ask(r *Reads[S], keys ...K) {
	for _, key := range keys {
		r.ask(e.id(key))
	}
}

// Change says that a transaction changes an entity. [Entity.Changed] and [Entity.Becomes] make one.
type Change struct {
	entity entity
	lock   waltz.LockID
	next   func(value any) any // nil: the new value must be read
	fresh  bool                // the old value is the zero value
}

// Changed says that a transaction changes an entity. The new value is read from the tables.
func (e Entity[S, K, V]) Changed(key K) Change { return Change{entity: e.id(key)} }

// Becomes says how a transaction changes an entity. next returns the new value. It must do the same as
// the handler that writes the tables. It is called more than once, while others wait, so it must be
// quick and change nothing. If V has pointers, slices or maps, each call must return new ones.
func (e Entity[S, K, V]) Becomes(key K, next func(value V) V) Change {
	return Change{entity: e.id(key), next: func(v any) any {
		value, _ := v.(V)
		return next(value)
	}}
}

// FromZero says that the entity had the zero value before a change of [Entity.Becomes]. The view then
// keeps the new value even if it has never read the old one, because new entities are often read next.
func (c Change) FromZero() Change {
	c.fresh = true
	return c
}

// Under says which lock a transaction must take for the change, for write or append. If it has not, the
// view logs an error.
func (c Change) Under(lock waltz.LockID) Change {
	c.lock = lock
	return c
}

// apply returns the new value. It returns false if the value must be read.
func (c *Change) apply(value any) (next any, ok bool) {
	if c.next == nil {
		return nil, false
	}
	defer func() {
		if recover() != nil {
			next, ok = nil, false // the handler may well write this transaction
		}
	}()
	return c.next(value), true
}

// try calls a function of the application. If it panics, that is an error.
func try[T any](f func() (T, error)) (result T, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
		}
	}()
	return f()
}
