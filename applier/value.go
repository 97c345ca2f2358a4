package applier

import (
	"context"
	"fmt"
	"reflect"
	"runtime"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/waltz"
)

// Value is what decisions depend on, such as the quantity of each item. It lives in a table of yours, with one row
// for each key. [Value.On] says what each kind makes of it. From that one function, Waltz derives the locks, keeps the
// value in memory, and writes the rows. So a context that calls [Value.Get] names no lock, and asks no database.
//
// K is the type of the table's primary key: an integer, a string, a UUID, or a struct of these. V is the type of one
// column, or a struct with a field for each of several. A field's column has its name in snake case, or the name in
// its tag `waltz:"column=NAME"`. Use a pointer or a sql.Null for a column that can be null.
//
// Make one with NewValue of the database's package. A Value has no state, so several views can use it. Don't call
// LockedBy, PartitionBy or Revision after Open.
type Value[Tx any, K comparable, V any] struct {
	declared  values.Declaration
	keys      *rowtype.Type // nil if K can't be a key, which Open reports
	partition func(*waltz.Client, K) waltz.Partition
}

// NewValue is for programs that support several databases. Others use NewValue of their database's package.
func NewValue[Tx any, K comparable, V any](table string, columns ...string) *Value[Tx, K, V] {
	v := &Value[Tx, K, V]{declared: values.Declaration{
		Table: table, Columns: columns, Key: reflect.TypeFor[K](), Value: reflect.TypeFor[V](), Lock: waltz.LockName(table),
	}}
	v.keys, _ = rowtype.Of(v.declared.Key, reflect.TypeFor[struct{}](), nil)
	return v
}

// LockedBy gives the value's locks another name than that of its table, and returns v. Use the name that the program's
// earlier releases and other services take.
func (v *Value[Tx, K, V]) LockedBy(name waltz.LockName) *Value[Tx, K, V] {
	v.declared.Lock = name
	return v
}

// PartitionBy replaces the rule of [Value.Partition], and returns v. The rule must never change for a key that has a row.
func (v *Value[Tx, K, V]) PartitionBy(partition func(log *waltz.Client, key K) waltz.Partition) *Value[Tx, K, V] {
	v.partition = partition
	return v
}

// Revision promises that all executables with this revision do the same to the value, and returns v. Change it with
// any function of [Value.On]. Without one, decisions read the tables while two executables run, as during a deploy.
func (v *Value[Tx, K, V]) Revision(revision string) *Value[Tx, K, V] {
	v.declared.Revision = revision
	return v
}

// Partition returns the only partition in which contexts may use a key. By default, that is the result of
// [waltz.Client.PartitionFor] for the lock's name and the key, as in "items:17".
func (v *Value[Tx, K, V]) Partition(log *waltz.Client, key K) waltz.Partition {
	if v.partition != nil {
		return v.partition(log, key)
	}
	text, _ := v.text(key)
	return log.PartitionFor(string(v.declared.Lock) + ":" + text)
}

// Lock returns the lock of a key, for a context that also queries what that lock guards. An integer is its ID. Any
// other key is hashed with [waltz.LockName.Text], and the parts of a struct have a slash between them.
func (v *Value[Tx, K, V]) Lock(key K) waltz.LockID {
	text, _ := v.text(key)
	return v.lock(key, text)
}

func (v *Value[Tx, K, V]) lock(key K, text string) waltz.LockID {
	switch k := reflect.ValueOf(key); {
	case k.CanInt():
		return v.declared.Lock.Int(k.Int())
	case k.CanUint():
		return v.declared.Lock.ID(k.Uint())
	}
	return v.declared.Lock.Text(text)
}

func (v *Value[Tx, K, V]) text(key K) (string, error) {
	if v.keys == nil {
		return "", nil
	}
	return v.keys.Key(reflect.ValueOf(&key).Elem())
}

func (v *Value[Tx, K, V]) locate(t *values.Table, key K) (values.Key, error) {
	text, err := t.Type.Key(reflect.ValueOf(&key).Elem())
	if err != nil {
		return values.Key{}, t.Unfit(err)
	}
	k := values.Key{Table: t, Text: text, Lock: v.lock(key, text)}
	if t.Client != nil {
		k.Partition = v.Partition(t.Client, key)
	}
	return k, nil
}

// Get returns the value of a key, or the zero value if it has no row. ctx must be the one that Waltz has passed to a
// transaction context, to a handler, or to the function of [Applier.Snapshot]. Return its error.
//
// In a transaction context, Get takes the key's lock: the transaction commits only if the value has not changed since.
// With [txcontext.Unguarded], it takes none, and may read any partition.
func (v *Value[Tx, K, V]) Get(ctx context.Context, key K) (V, error) {
	value, _, err := v.Find(ctx, key)
	return value, err
}

// Find is like [Value.Get], and also reports whether the key has a row.
func (v *Value[Tx, K, V]) Find(ctx context.Context, key K) (value V, found bool, _ error) {
	reader, t, err := values.Find(ctx, &v.declared)
	if err != nil {
		return value, false, err
	}
	k, err := v.locate(t, key)
	if err != nil {
		return value, false, err
	}
	row, err := reader.Get(ctx, k)
	if err != nil {
		return value, false, err
	}
	value, err = unpack[V](t, k.Text, row)
	return value, row != rowtype.Missing, err
}

func unpack[V any](t *values.Table, key string, row rowtype.Row) (value V, _ error) {
	if err := t.Type.Unpack(key, row, reflect.ValueOf(&value).Elem()); err != nil {
		return value, fmt.Errorf("table %s: %w", t.Table, err)
	}
	return value, nil
}

// On returns the handler that changes the value for each transaction of a kind. Pass it to Open. The kind may have
// further handlers, for other values and other tables.
//
// change is called several times for each transaction: before its commit, in every instance, and in every rebuild.
// So it must depend only on the event, and change nothing but its first argument.
func (v *Value[Tx, K, V]) On[T any](kind waltz.Kind[T], change func(changes *Changes[K, V], event T)) Handler[Tx] {
	fold := func(t *values.Table, event T) ([]values.Change, error) {
		c := Changes[K, V]{table: t, of: v, all: make([]values.Change, 0, 2)}
		change(&c, event)
		return c.all, c.err
	}
	bucketFor := func(t *values.Table) bucket { return &folds[T]{kind: kind, table: t, fold: fold} }

	return Handler[Tx]{
		headers: []waltz.Header{kind.Header}, kind: kind.Name, shape: shapeOf(kind), wrong: checkTags(kind),
		bucket: func() bucket { return bucketFor(nil) },
		value:  &valueHandler{&v.declared, runtime.FuncForPC(reflect.ValueOf(change).Pointer()).Name(), bucketFor},
	}
}

// Changes collects what one transaction does to a [Value], in order.
type Changes[K comparable, V any] struct {
	table *values.Table
	of    interface {
		locate(*values.Table, K) (values.Key, error)
	}
	all []values.Change
	err error
}

// Update replaces the value of a key by the result of next, which is called later, and several times. If the key has
// no row, next gets the zero value, and its result gets a row.
func (c *Changes[K, V]) Update(key K, next func(old V) V) { c.update(key, next, true) }

// UpdateIfExists is like [Changes.Update], but does nothing if the key has no row, as an UPDATE in SQL.
func (c *Changes[K, V]) UpdateIfExists(key K, next func(old V) V) { c.update(key, next, false) }

func (c *Changes[K, V]) update(key K, next func(old V) V, inserts bool) {
	t := c.table
	c.add(key, false, func(text string, old rowtype.Row) (rowtype.Row, error) {
		value, err := unpack[V](t, text, old)
		if err != nil || old == rowtype.Missing && !inserts {
			return rowtype.Missing, err
		}
		return pack(t, text, next(value))
	})
}

// Set gives a key a value, whatever it has had.
func (c *Changes[K, V]) Set(key K, value V) {
	t := c.table
	c.add(key, true, func(text string, _ rowtype.Row) (rowtype.Row, error) { return pack(t, text, value) })
}

// Delete deletes the row of a key, if it has one.
func (c *Changes[K, V]) Delete(key K) {
	c.add(key, true, func(string, rowtype.Row) (rowtype.Row, error) { return rowtype.Missing, nil })
}

func (c *Changes[K, V]) add(key K, overwrites bool, next func(string, rowtype.Row) (rowtype.Row, error)) {
	k, err := c.of.locate(c.table, key)
	if err != nil {
		c.err = err
		return
	}
	c.all = append(c.all, values.Change{Key: k, Function: next, Overwrites: overwrites})
}

func pack[V any](t *values.Table, key string, value V) (rowtype.Row, error) {
	row, err := t.Type.Pack(key, reflect.ValueOf(&value).Elem())
	if err != nil {
		return rowtype.Missing, t.Unfit(err)
	}
	return row, nil
}
