package service

import (
	"context"
	"reflect"
	"strconv"
)

// Normalize makes the spellings of a key meet, for example with strings.ToLower. Every key passes through it before
// it chooses a lock or a partition, and before the entity's function gets it. The result must stay the same if it
// passes again. An apply function still gets the transaction as it was put.
//
// Call it before Open, and in all services that use the entity. On a log with several partitions, it must not change
// a key that has transactions already, because that would move the entity. It returns e.
func (e *Entity[K, V]) Normalize(normal func(K) K) *Entity[K, V] {
	e.normalize = normal
	return e
}

func (e *Entity[K, V]) normal(key K) K {
	if e.normalize == nil {
		return key
	}
	return e.normalize(key)
}

// anyEntity is an Entity of any type. It takes keys as a use has them.
type anyEntity interface {
	hasTextKey() bool
	loadText(ctx context.Context, v View, key string) (any, error)
	normalText(key string) string
}

func (e *Entity[K, V]) hasTextKey() bool { return reflect.TypeFor[K]().Kind() == reflect.String }

func (e *Entity[K, V]) loadText(ctx context.Context, v View, key string) (any, error) {
	return e.read(ctx, v, keyOf[K](key))
}

func (e *Entity[K, V]) normalText(key string) string { return e.use(e.normal(keyOf[K](key))).key }

func keyOf[K Key](text string) (key K) {
	switch v := reflect.ValueOf(&key).Elem(); {
	case v.CanInt():
		n, _ := strconv.ParseInt(text, 10, 64) // it was made from a number
		v.SetInt(n)
	case v.CanUint():
		n, _ := strconv.ParseUint(text, 10, 64)
		v.SetUint(n)
	default:
		v.SetString(text)
	}
	return key
}
