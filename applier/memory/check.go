package memory

import (
	"context"
	"reflect"
	"time"
)

// check compares values with the tables again and again, until ctx ends.
func (v *View[S]) check(ctx context.Context) {
	every := time.NewTicker(v.o.CheckEvery)
	defer every.Stop()
	for n := 0; ; n = (n + 1) % len(v.partitions) {
		select {
		case <-ctx.Done():
			return
		case <-every.C:
			v.partitions[n].check(ctx)
		}
	}
}

// check compares some values with the tables.
func (p *partition[S]) check(ctx context.Context) {
	p.mu.RLock()
	sample := p.values.sample()
	p.mu.RUnlock()
	for _, e := range sample {
		if e.kind.bytes == nil {
			p.compare(ctx, e)
		}
	}
}

// compare logs an error if the value of an entity differs from the tables.
func (p *partition[S]) compare(ctx context.Context, e entity) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	values, at, err := p.fromTables(ctx, []entity{e})
	if err != nil {
		return // the next check may have more luck
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.values.slots.find(e)
	if s == nil || at.Mark < p.recent.floor || p.letters.open > 0 || !p.letters.cover(at) {
		return
	}
	want, _, ok := p.recent.since(at.Mark, e, values[e])
	if !ok || equal(reflect.ValueOf(s.value), reflect.ValueOf(want)) {
		return
	}
	p.v.o.Logger.Error("a value in memory was wrong, and is read again: either a transaction changes the entity and does not say so, or it computes another value than its handler",
		"entity", e.String(), "in_memory", s.value, "in_tables", want, "partition", p.number, "last_change", s.changed)
	p.stats.wrong.Add(1)
	p.values.remove(s)
}

// equal compares values without pointers. Two times are equal if they are the same moment. Those in
// fields that are not exported can't be compared, and count as equal.
func equal(a, b reflect.Value) bool {
	switch {
	case a.Kind() == reflect.Array:
		for i := range a.Len() {
			if !equal(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return true
	case a.Kind() != reflect.Struct:
		return a.Equal(b)
	case a.Type() == reflect.TypeFor[time.Time]():
		return !a.CanInterface() || a.Interface().(time.Time).Equal(b.Interface().(time.Time))
	}
	for i := range a.NumField() {
		if !equal(a.Field(i), b.Field(i)) {
			return false
		}
	}
	return true
}
