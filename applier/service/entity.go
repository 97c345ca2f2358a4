package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strconv"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// Entity is a kind of thing that a service with its own SQL decides on, such as an item, an account or a seat. K is
// the type of its key, a text or a whole number, and V that of its value. An Entity may be used
// concurrently, and by several services.
type Entity[K Key, V any] struct {
	subject   model.Subject
	home      func(K) string
	normalize func(K) K
	load      func(ctx context.Context, view View, key K) (V, error)
	memory    memory.Entity[model.View, K, V]
	words     *queryWords
}

// Key is the type of an entity's key.
type Key interface {
	~string | ~int | ~int32 | ~int64 | ~uint32 | ~uint64
}

// NewEntity declares a kind of entity. Two services that decide on the same entities must use the
// same name for them. An entity's name and key choose its partition, unless you call
// [Entity.Together] or [Entity.PartitionBy].
//
// load reads the value of one entity from the tables. If there is no row (sql.ErrNoRows), the value
// is the zero value of V.
//
// A value stays in memory until a transaction changes the entity, as [Changes] says. So load must not
// depend on anything else, such as the time, or rows that belong to other entities. One call serves several
// decisions, so ctx is not a caller's context.
//
// If keys are strings, Open calls load with made-up keys and without a database, to see which column load compares
// keys with. If several keys are equal under that column's collation, decisions may use only the first key. See
// [Entity.Normalize].
func NewEntity[K Key, V any](name string, load func(ctx context.Context, view View, key K) (V, error)) *Entity[K, V] {
	e := &Entity[K, V]{subject: model.Subject{LockName: waltz.LockName(name), Placement: model.ByOwnKey}, load: load, words: new(queryWords)}
	e.subject.Entity = untypedEntity[K, V]{e}
	e.memory = memory.NewEntity(name, func(ctx context.Context, view model.View, keys []K) (map[K]V, error) {
		values := make(map[K]V, len(keys))
		for _, key := range keys {
			value, err := e.read(ctx, view, key)
			if err != nil {
				return nil, err
			}
			values[key] = value
		}
		return values, nil
	})
	return e
}

// Together keeps the entities in one partition with all tables and entities that stay together. So one
// decision can use any of them, however many partitions the log has. Call it before Open. It returns e.
func (e *Entity[K, V]) Together() *Entity[K, V] {
	e.subject.Placement = model.Together
	e.home = nil
	return e
}

// PartitionBy spreads the entities over the partitions, as [Table.PartitionBy] does with rows. Call it before Open.
// It returns e.
func (e *Entity[K, V]) PartitionBy(partitionKey func(K) string) *Entity[K, V] {
	e.subject.Placement = model.ByFunc
	e.home = partitionKey
	return e
}

// Read reads an entity in a decision. No other transaction can change it between this read and the
// commit: if one does, the decision is made again. The decision must return the error.
func (e *Entity[K, V]) Read(d *Decision, key K) (value V, err error) {
	u := e.use(e.normal(key))
	v, err := d.read(&u)
	value, _ = v.(V) // v is nil after an error, and can be if V is an interface
	return value, err
}

// Get returns the value of an entity outside of a decision. It has the effects of everything that
// was committed before the call. If a transaction that changes the entity can't be applied, the error
// is a *txcontext.IncompleteError. With MemoryMax: -1, any such transaction of the partition causes it.
//
// With the context of a decision in the same partition, Get does the same as [Entity.Read].
func (e *Entity[K, V]) Get(ctx context.Context, s *Service, key K) (value V, err error) {
	in := s.current()
	u := e.use(e.normal(key))
	if in.decider.within(ctx, "Entity.Get", &u, func(d *Decision) { value, err = e.Read(d, key) }) {
		return value, err
	}
	v, err := in.decider.getEntity(ctx, &u)
	value, _ = v.(V) // v is nil after an error, and can be if V is an interface
	return value, err
}

func (e *Entity[K, V]) read(ctx context.Context, v model.View, key K) (V, error) {
	noting := &notingRows{SQL: v.SQL, words: e.words}
	value, err := e.load(ctx, View{noting, v.Dialect}, key)
	switch {
	case err == nil:
		return value, nil
	case !errors.Is(err, sql.ErrNoRows):
		return value, fmt.Errorf("read %s %v: %w", e.subject.LockName, key, err)
	case noting.found && !reflect.ValueOf(&value).Elem().IsZero():
		return value, fmt.Errorf("read %s %v: its function has found a part of the value, and then returned sql.ErrNoRows, which would stand for no value at all: handle the row that may be missing", e.subject.LockName, key)
	}
	return *new(V), nil
}

// use returns an entity as a decision uses it. If K has a method String, that does not count, because
// another service may have another type for the same key.
func (e *Entity[K, V]) use(key K) model.Use {
	u := model.Use{Of: &e.subject}
	switch v := reflect.ValueOf(key); v.Kind() {
	case reflect.String:
		u.Key, u.Lock = v.String(), e.subject.LockName.Text(v.String())
	case reflect.Uint32, reflect.Uint64:
		u.Key, u.Lock = strconv.FormatUint(v.Uint(), 10), e.subject.LockName.ID(v.Uint())
	default:
		u.Key, u.Lock = strconv.FormatInt(v.Int(), 10), e.subject.LockName.Int(v.Int())
	}
	if e.home != nil {
		u.Home = e.home(key)
	}
	return u
}

// Change says that a kind of transaction changes an entity. [Changes], [ChangesEach], [Updates] and
// [ChangesNothing] make one.
type Change[T any] struct {
	of   *model.Subject // nil: nothing
	each func(v T, to []model.Change) []model.Change
}

// Changes says which entity a transaction changes. key returns its key.
func Changes[T any, K Key, V any](e *Entity[K, V], key func(T) K) Change[T] {
	return Change[T]{&e.subject, func(v T, to []model.Change) []model.Change { return append(to, e.change(key(v))) }}
}

// ChangesEach is like [Changes], for any number of entities, such as the seats of a cart.
func ChangesEach[T any, K Key, V any](e *Entity[K, V], keys func(T) []K) Change[T] {
	return Change[T]{&e.subject, func(v T, to []model.Change) []model.Change {
		for _, key := range keys(v) {
			to = append(to, e.change(key))
		}
		return to
	}}
}

func (e *Entity[K, V]) change(key K) model.Change {
	key = e.normal(key)
	return model.Change{Use: e.use(key), TypedKey: key, InMemory: e.memory.Changed(key)}
}

// Updates is like [Changes], and also says what becomes of the entity. After a change, the next decision
// on the same entity then need not wait for the tables. Use it for entities that change often. update
// must return what the entity's function would read after the transaction.
func Updates[T any, K Key, V any](e *Entity[K, V], key func(T) K, update func(old V, value T) V) Change[T] {
	return Change[T]{&e.subject, func(v T, to []model.Change) []model.Change {
		k := e.normal(key(v))
		c := e.change(k)
		c.InMemory = e.memory.Becomes(k, func(old V) V { return update(old, v) })
		if e.memory.Shared() {
			c.Next = func(old any) any { return update(old.(V), v) }
		}
		return append(to, c)
	}}
}

// ChangesNothing says that no decision depends on what a transaction changes, for example because it
// only writes a report.
func ChangesNothing[T any]() Change[T] {
	return Change[T]{each: func(_ T, to []model.Change) []model.Change { return to }}
}
