package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strconv"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Entity is a kind of thing that a service decides on, such as an item, an account or a seat. K is
// the type of its key, a text or a whole number, and V that of its value. An Entity may be used
// concurrently, and by several services.
type Entity[K Key, V any] struct {
	name   waltz.LockName
	load   func(ctx context.Context, view View, key K) (V, error)
	memory memory.Entity[View, K, V]
}

// Key is the type of an entity's key.
type Key interface {
	~string | ~int | ~int32 | ~int64 | ~uint32 | ~uint64
}

// NewEntity declares a kind of entity. Two services that decide on the same entities must use the
// same name for them.
//
// load reads the value of one entity from the tables. If there is no row (sql.ErrNoRows), the value
// is the zero value of V.
//
// A value stays in memory until a transaction changes the entity, as [Changes] says. So load must not
// depend on anything else, such as the time, or rows that belong to other entities. One call serves several
// decisions, so ctx is not that of a caller.
func NewEntity[K Key, V any](name string, load func(ctx context.Context, view View, key K) (V, error)) *Entity[K, V] {
	e := &Entity[K, V]{name: waltz.LockName(name), load: load}
	e.memory = memory.NewEntity(name, func(ctx context.Context, view View, keys []K) (map[K]V, error) {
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

// Read reads an entity in a decision. No other transaction can change it between this read and the
// commit: if one does, the decision is made again. The decision must return the error.
func (e *Entity[K, V]) Read(d *Decision, key K) (value V, err error) {
	u := e.use(key)
	if err := d.place(u); err != nil {
		return value, err
	}
	d.read = append(d.read, u)
	if d.state.reads != nil {
		value, err = e.memory.Get(d.ctx, d.state.reads, key)
	} else {
		value, err = e.read(d.ctx, d.state.view, key)
	}
	if err != nil {
		return value, d.fail(err)
	}
	return value, nil
}

// Get returns the value of an entity outside of a decision. It has the effects of everything that
// was committed before the call. If a transaction that changes the entity can't be applied, the error
// is a *txcontext.IncompleteError. With MemoryMax: -1, any such transaction of the partition causes it.
func (e *Entity[K, V]) Get(ctx context.Context, s *Service, key K) (value V, err error) {
	name := e.use(key).name
	p := s.log.PartitionFor(name)
	if err := s.catchUp(ctx, p); err != nil {
		return value, fmt.Errorf("read %s: %w", name, err)
	}
	err = s.view.Snapshot(ctx, p, "", func(ctx context.Context, v View, at txcontext.State) error {
		if at.Open > 0 {
			return &txcontext.IncompleteError{Partition: p, Mark: at.Mark, Open: at.Open}
		}
		value, err = e.read(ctx, v, key)
		return err
	})
	incomplete, is := errors.AsType[*txcontext.IncompleteError](err)
	if !is || s.memory == nil {
		return value, err
	}
	// The memory knows which entities the missing transactions change.
	if err := s.memory.WaitFor(ctx, p, incomplete.Mark); err != nil {
		return value, fmt.Errorf("read %s: %w", name, err)
	}
	err = s.memory.Snapshot(ctx, p, "", func(ctx context.Context, r *memory.Reads[View], _ txcontext.State) error {
		value, err = e.memory.Get(ctx, r, key)
		return err
	})
	return value, err
}

func (e *Entity[K, V]) read(ctx context.Context, v View, key K) (V, error) {
	value, err := e.load(ctx, v, key)
	if errors.Is(err, sql.ErrNoRows) {
		return *new(V), nil
	}
	if err != nil {
		return value, fmt.Errorf("read %s %v: %w", e.name, key, err)
	}
	return value, nil
}

// use returns an entity as a decision uses it. If K has a method String, that does not count, because
// another service may have another type for the same key.
func (e *Entity[K, V]) use(key K) use {
	name := string(e.name) + ":"
	switch v := reflect.ValueOf(key); v.Kind() {
	case reflect.String:
		return use{e.name.Text(v.String()), name + v.String()}
	case reflect.Uint32, reflect.Uint64:
		return use{e.name.ID(v.Uint()), name + strconv.FormatUint(v.Uint(), 10)}
	default:
		return use{e.name.Int(v.Int()), name + strconv.FormatInt(v.Int(), 10)}
	}
}
