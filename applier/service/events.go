package service

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/internal/plain"
	"github.com/waltz-log/waltz/applier/service/internal/registry"
	"github.com/waltz-log/waltz/applier/service/internal/shape"
	records "github.com/waltz-log/waltz/internal/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// events are the kinds of transactions of a service, with everything that they change.
type events struct {
	all       []*kind
	byType    map[reflect.Type]*kind
	byHeader  map[waltz.Header]*kind
	ignored   map[waltz.Header]bool
	subjects  map[waltz.LockName][]*subject // an entity may be declared several times
	tables    []*table
	reactions []*reaction
	spread    bool     // something does not stay together
	warnings  []string // about the types

	// unprotected has the kind with which another service has last changed an entity without its lock.
	unprotected map[waltz.LockName]*atomic.Pointer[kind]
}

// kind is an Event of an open service.
type kind struct {
	Event
	shape  *shape.Shape
	fields waltz.LockID // see fieldsLock
	plain  bool         // its values have no pointers
	exact  *shape.Exact // nil: each value must be read back
	tried  atomic.Int32 // decisions for which its function was examined
}

func newEvents(all []Event) (*events, error) {
	e := &events{
		byType: map[reflect.Type]*kind{}, byHeader: map[waltz.Header]*kind{}, ignored: map[waltz.Header]bool{records.Header: true},
		subjects: map[waltz.LockName][]*subject{}, unprotected: map[waltz.LockName]*atomic.Pointer[kind]{},
	}
	for _, event := range all {
		if err := e.add(event); err != nil {
			return nil, err
		}
	}
	if len(e.all) == 0 {
		return nil, errors.New("there is no kind of transaction: make them with Apply or On")
	}
	for _, k := range e.all {
		if err := e.check(k); err != nil {
			return nil, err
		}
	}
	for _, event := range all {
		if event.reaction == nil {
			continue
		}
		if err := e.addReaction(*event.reaction); err != nil {
			return nil, err
		}
	}
	return e, nil
}

func (e *events) add(event Event) error {
	switch {
	case event.reaction != nil:
		return nil
	case event.ignored:
		e.ignored[event.header] = true
		return nil
	case event.decode == nil:
		return errors.New("an Event is empty: make them with Apply or On")
	case event.apply != nil && event.changes == nil:
		return fmt.Errorf("%q does not say which entities it changes: add Changes to On, or ChangesNothing", event.name)
	}
	if other := e.byType[event.value]; other != nil {
		if other.header != event.header || (other.write == nil) == (event.write == nil) || other.write != nil && other.apply != nil {
			return fmt.Errorf("%q and %q have the same Go type %s: give each a type of its own", other.name, event.name, event.value)
		}
		other.merge(event)
		return nil
	}
	if other := e.byHeader[event.header]; other != nil {
		return fmt.Errorf("%q and %q have the same header %d: choose another name for one of them", other.name, event.name, event.header)
	}
	k := &kind{Event: event, shape: shape.Of(event.value, event.json), plain: plain.Is(event.value)}
	if k.json {
		k.exact = k.shape.Exact(k.value)
	}
	k.fields = fieldsLock.Int(int64(len(k.shape.Fields)))
	e.all, e.byType[event.value], e.byHeader[event.header] = append(e.all, k), k, k
	return nil
}

// merge makes one kind of an Apply and an On.
func (k *kind) merge(other Event) {
	if other.write != nil {
		k.write = other.write
	} else {
		k.apply, k.changes = other.apply, other.changes
	}
	k.subjects, k.ignoring = slices.Concat(k.subjects, other.subjects), slices.Concat(k.ignoring, other.ignoring)
	k.fromNowOn, k.unlocked = k.fromNowOn || other.fromNowOn, k.unlocked || other.unlocked
}

func (e *events) check(k *kind) error {
	if e.ignored[k.header] {
		return fmt.Errorf("%q is both declared and ignored", k.name)
	}
	if k.json {
		for _, loss := range shape.Losses(k.value) {
			if loss.Certain || k.write != nil {
				return fmt.Errorf("kind %q: %s", k.name, loss.Text)
			}
			e.warnings = append(e.warnings, fmt.Sprintf("kind %q: %s; if that is right, give it the tag `json:\"-\"`", k.name, loss.Text))
		}
	}
	e.spread = e.spread || len(k.subjects) == 0
	for _, s := range k.subjects {
		if err := e.addSubject(s); err != nil {
			return err
		}
	}
	return nil
}

func (e *events) addSubject(s *subject) error {
	twins := e.subjects[s.name]
	if slices.Contains(twins, s) {
		return nil
	}
	if len(twins) > 0 && (s.table != nil || twins[0].table != nil) || s.table != nil && slices.ContainsFunc(e.tables, func(t *table) bool { return t.name == s.table.name }) {
		return fmt.Errorf("%q is declared twice: declare each table once, and give tables and entities different names", s.declared().Name)
	}
	if len(twins) > 0 && twins[0].placement != s.placement {
		return fmt.Errorf("the entity %q is placed %s, and also %s: declare it once", s.name, twins[0].placement, s.placement)
	}
	if s.table != nil {
		if _, err := s.table.rowType(); err != nil {
			return err
		}
		e.tables = append(e.tables, s.table)
	}
	e.subjects[s.name], e.spread = append(twins, s), e.spread || s.placement != together
	e.unprotected[s.name] = cmp.Or(e.unprotected[s.name], new(atomic.Pointer[kind]))
	return nil
}

// unseen reports whether kinds change an entity, and name only other declarations of it.
func (e *events) unseen(s *subject) bool {
	twins := e.subjects[s.name]
	return len(twins) > 0 && !slices.Contains(twins, s)
}

// known returns an error unless a kind changes a table.
func (e *events) known(t *table) error {
	if !slices.Contains(e.tables, t) {
		return fmt.Errorf("the service does not have the table %s: name it in the Apply of the kinds that change it", t.name)
	}
	return nil
}

func (e *events) names() map[waltz.Header]string {
	all := map[waltz.Header]string{}
	for _, k := range e.all {
		all[k.header] = k.name
	}
	return all
}

// of returns the kind of a value that a decision puts.
func (e *events) of(v any) (*kind, error) {
	t := reflect.TypeOf(v)
	if k := e.byType[t]; k != nil {
		return k, nil
	}
	if t != nil && t.Kind() == reflect.Pointer && e.byType[t.Elem()] != nil {
		return nil, fmt.Errorf("put a %s: put the value itself, and not a pointer to it", t)
	}
	return nil, fmt.Errorf("put a %T: the service has no such kind of transaction: declare it with Apply or On", v)
}

// program returns what the service declares, for its record.
func (e *events) program(version, partitions int, statements []string) *registry.Program {
	p := &registry.Program{Version: version, Partitions: partitions, Ignored: e.ignored, Tables: map[string]string{}, Own: map[string]bool{}}
	for name := range createdBy(statements) {
		p.Own[name] = true
	}
	for _, t := range e.tables {
		p.Tables[t.name] = t.rows.String()
	}
	for _, k := range e.all {
		d := &registry.Declared{Header: k.header, Name: k.name, Keeps: k.write != nil, SQL: k.apply != nil, FromNowOn: k.fromNowOn, Ignores: k.ignores}
		for _, f := range k.shape.Fields {
			d.Fields = append(d.Fields, registry.Field(f))
		}
		for _, s := range k.subjects {
			d.Changes = append(d.Changes, s.declared())
		}
		slices.SortFunc(d.Changes, func(a, b registry.Subject) int { return strings.Compare(a.ID(), b.ID()) })
		d.Changes = slices.Compact(d.Changes)
		p.Kinds = append(p.Kinds, d)
	}
	return p
}
