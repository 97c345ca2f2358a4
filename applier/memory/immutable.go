package memory

import (
	"context"
	"reflect"

	"github.com/waltz-log/waltz/waltz"
)

// Immutable keeps the values in memory although V has pointers, because nobody changes what these
// point to. So a value can be what the tables had at some mark, with a list of the changes since.
// Such values are not compared with the tables. bytes returns the size of one. Call Immutable before
// the entity is used. It returns e.
func (e Entity[S, K, V]) Immutable(bytes func(V) int) Entity[S, K, V] {
	e.kept = true
	e.bytes = func(value any) int { return bytes(value.(V)) }
	return e
}

// size returns the number of bytes of a value, or 0 for nil.
func (k *kind) size(value any) int {
	if k.bytes != nil && value != nil {
		return k.bytes(value)
	}
	return size(reflect.ValueOf(value))
}

// Reload is like [Entity.Get], but does not use the value that is in memory.
func (e Entity[S, K, V]) Reload(ctx context.Context, r *Reads[S], key K) (V, error) {
	id := e.id(key)
	r.p.mu.Lock()
	r.p.values.drop(id)
	r.p.mu.Unlock()
	delete(r.asked, id)
	delete(r.pinned.values, id)
	return e.Get(ctx, r, key)
}

// markKey is the key of the tables' mark in the context of a load.
type markKey struct{}

// Mark returns the high-water mark of the tables that a load function reads. ctx is that function's.
func Mark(ctx context.Context) waltz.ID {
	if mark, has := ctx.Value(markKey{}).(waltz.ID); has {
		return mark
	}
	return waltz.None
}
