package service

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/waltz"
)

// Event is a kind of transaction, with everything that the service needs to know about it. [On]
// makes one.
type Event struct {
	name    string
	header  waltz.Header
	value   reflect.Type
	json    bool // the data is JSON
	changes func(v any) []use
	put     func(to waltz.Putter, v any) error
	decode  func(c waltz.Committed) (decoded, error)
	// remember says how a committed transaction changes the values in memory.
	remember func(c waltz.Committed) ([]memory.Change, error)
}

// On declares a kind of transaction. Its data is a T, as JSON. [Decision.Put] finds the kind by the
// Go type T, so each kind needs a type of its own.
//
// apply brings a committed transaction into the tables. It is called for each one in the order of
// the log, and it must always do the same: it uses tx.Time and not the clock, and tx.ID and not a
// new number. It decides nothing, and changes nothing but the tables. The transaction's effects and
// its position in the log are committed together, so nothing is applied twice.
//
// What a decision puts into the log must fit into the tables. So decisions check, for example, the
// length of texts. If apply returns an error that the data has caused, [Options.Policy] decides. By
// default, the service stops. Correct apply and start the service again: it goes on where it stopped.
//
// changes say which entities apply changes, with one [Changes] for each. If one is missing, decisions
// that depend on this entity could commit although they contradict each other, also if one comes long
// after the other. The function CheckLocks of package waltztest finds such mistakes, if the service is
// opened with MemoryMax: -1.
//
// The log keeps transactions for ever. So never use a name again for something else, and change T
// only by adding fields. When a version of the service with a new kind has started, instances of the old
// one end with [ErrOutdated], before they could leave such a transaction out of the tables. They can only
// notice that if both use the same database and [Options.Tables]. Otherwise, stop them first.
func On[T any](name string, apply func(ctx context.Context, tx Tx, value T) error, changes ...Change[T]) Event {
	return OnKind(waltz.NewKind[T](name), apply, changes...)
}

// OnKind is like [On], for a kind with another header or codec. Use it to read transactions of
// services that don't use this package.
func OnKind[T any](kind waltz.Kind[T], apply func(ctx context.Context, tx Tx, value T) error, changes ...Change[T]) Event {
	changed := func(v any) (all []use) {
		for _, c := range changes {
			all = append(all, c.of(v.(T)))
		}
		return all
	}
	e := Event{
		name: kind.Name, header: kind.Header, value: reflect.TypeFor[T](), json: kind.Codec == nil,
		put: func(to waltz.Putter, v any) error { return kind.Put(to, v.(T)) },
		decode: func(c waltz.Committed) (decoded, error) {
			r, err := kind.Decode(c)
			return decoded{c, func(ctx context.Context, tx Tx) error { return apply(ctx, tx, r.Value) }, changed(r.Value)}, err
		},
		remember: func(c waltz.Committed) (all []memory.Change, err error) {
			r, err := kind.Decode(c)
			if err != nil {
				return nil, err
			}
			for _, change := range changes {
				if change.remember != nil {
					all = append(all, change.remember(r.Value).Under(change.of(r.Value).lock))
				}
			}
			return all, nil
		},
	}
	if len(changes) > 0 {
		e.changes = changed
	}
	return e
}

// Change says that a kind of transaction changes an entity. [Changes], [Updates] and [ChangesNothing]
// make one.
type Change[T any] struct {
	of       func(T) use
	remember func(T) memory.Change
}

// Changes says which entity a transaction changes. key returns its key.
func Changes[T any, K Key, V any](e *Entity[K, V], key func(T) K) Change[T] {
	return Change[T]{func(v T) use { return e.use(key(v)) }, func(v T) memory.Change { return e.memory.Changed(key(v)) }}
}

// Updates is like [Changes], and also says what becomes of the entity. After a change, the next decision
// on the same entity then need not wait for the tables. Use it for entities that change often. update
// must return what the entity's function would read after the transaction.
func Updates[T any, K Key, V any](e *Entity[K, V], key func(T) K, update func(old V, value T) V) Change[T] {
	c := Changes(e, key)
	c.remember = func(v T) memory.Change {
		return e.memory.Becomes(key(v), func(old V) V { return update(old, v) })
	}
	return c
}

// ChangesNothing says that no decision depends on what a transaction changes, for example because it
// only writes a report.
func ChangesNothing[T any]() Change[T] { return Change[T]{of: func(T) use { return use{} }} }

// decoded is a transaction from the log.
type decoded struct {
	c       waltz.Committed
	apply   func(ctx context.Context, tx Tx) error
	changes []use
}

// keys returns the names of the entities that the transaction changes. If it becomes a dead letter,
// later transactions with the same entities wait.
func (d decoded) keys() (all []string) {
	for _, u := range d.changes {
		if u.name != "" {
			all = append(all, u.name)
		}
	}
	return all
}

// events are the kinds of transactions of a service.
type events struct {
	all      []Event
	byType   map[reflect.Type]*Event
	byHeader map[waltz.Header]*Event
}

func newEvents(all []Event) (*events, error) {
	if len(all) == 0 {
		return nil, errors.New("there is no kind of transaction: make them with On")
	}
	e := &events{all, map[reflect.Type]*Event{}, map[waltz.Header]*Event{}}
	for i := range all {
		event := &all[i]
		if err := event.check(); err != nil {
			return nil, err
		}
		if other := e.byType[event.value]; other != nil {
			return nil, fmt.Errorf("%q and %q have the same Go type %s: give each a type of its own", other.name, event.name, event.value)
		}
		if other := e.byHeader[event.header]; other != nil {
			return nil, fmt.Errorf("%q and %q have the same header %d: choose another name for one of them", other.name, event.name, event.header)
		}
		e.byType[event.value], e.byHeader[event.header] = event, event
	}
	return e, nil
}

func (e *Event) check() error {
	if e.decode == nil {
		return errors.New("an Event is empty: make them with On")
	}
	if e.changes == nil {
		return fmt.Errorf("%q does not say which entities it changes: add Changes to On, or ChangesNothing", e.name)
	}
	if e.json && e.value.Kind() == reflect.Struct {
		for i := range e.value.NumField() {
			if f := e.value.Field(i); !f.IsExported() && !f.Anonymous {
				return fmt.Errorf("the field %s of %s would not be stored: its name must begin with a capital letter", f.Name, e.value)
			}
		}
	}
	return nil
}

func (e *events) names() map[waltz.Header]string {
	all := map[waltz.Header]string{}
	for _, event := range e.all {
		all[event.header] = event.name
	}
	return all
}

// remember says how a committed transaction changes the values in memory.
func (e *events) remember(c waltz.Committed) ([]memory.Change, error) {
	if event := e.byHeader[c.Header]; event != nil {
		return event.remember(c)
	}
	return nil, nil
}

// of returns the kind of a value that a decision puts.
func (e *events) of(v any) (*Event, error) {
	t := reflect.TypeOf(v)
	if event := e.byType[t]; event != nil {
		return event, nil
	}
	if t != nil && t.Kind() == reflect.Pointer && e.byType[t.Elem()] != nil {
		return nil, fmt.Errorf("put a %s: put the value itself, and not a pointer to it", t)
	}
	return nil, fmt.Errorf("put a %T: the service has no such kind of transaction: declare it with On", v)
}
