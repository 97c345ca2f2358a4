package service

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Table is a table that Waltz creates, reads and writes. K is the type of its key, and R that of its rows. A Table
// keeps no rows itself, so it may be used concurrently, and by several services.
type Table[K comparable, R any] struct {
	table model.Table
	home  func(K) string
}

// AnyTable is a [Table] of any type.
type AnyTable interface{ untyped() *model.Table }

// NewTable declares a table. [Apply] says which transactions change it, and Open creates it.
//
// A key is a text, an integer, a UUID, or a struct of these. Keys are equal only if all their bytes are, on every
// database. R is a struct with a field for each column. docs/services/tables.md has the tags,
// the types and the limits.
//
// The name is also that of the rows' locks. So services that decide on the same things give their tables the
// same name and key, and may keep different columns.
//
// All rows stay together in one partition, so one decision can use any of them. [Table.PartitionBy] spreads them.
func NewTable[K comparable, R any](name string) *Table[K, R] {
	t := &Table[K, R]{table: model.Table{Name: name, KeyType: reflect.TypeFor[K](), RowType: reflect.TypeFor[R]()}}
	t.table.Subject = model.Subject{LockName: waltz.LockName(name), Placement: model.Together, Table: &t.table}
	load := func(ctx context.Context, v model.View, keys []string) (map[string]rowtype.Row, error) {
		return project.LoadRows(ctx, v, &t.table, keys)
	}
	t.table.Memory = memory.NewEntity(name, load).InBulk()
	t.table.Use = func(text string) (model.Use, error) {
		var key K
		if err := t.table.Rows.UnpackKey(text, reflect.ValueOf(&key).Elem()); err != nil {
			return model.Use{}, err
		}
		return t.use(key)
	}
	return t
}

func (t *Table[K, R]) untyped() *model.Table { return &t.table }

// PartitionBy spreads the rows over the partitions of the log. Rows with the same partition key, such as their
// tenant, stay together, also those of different tables. A decision that uses two partition keys fails, even if
// the log has one partition. Once a row has transactions, its partition key must never change. Call it before
// Open. It returns t.
func (t *Table[K, R]) PartitionBy(partitionKey func(K) string) *Table[K, R] {
	t.table.Subject.Placement = model.ByFunc
	t.home = partitionKey
	return t
}

// Index adds an SQL index on some columns, for your own queries. Call it before Open. It returns t. For
// indexes that decisions can read, see [NewUnique] and [NewGroup].
func (t *Table[K, R]) Index(columns ...string) *Table[K, R] {
	t.table.Indexes = append(t.table.Indexes, columns)
	return t
}

// IndexSQL defines an index in the SQL of each database: what follows CREATE INDEX name ON table. A database
// whose field is empty gets no index.
type IndexSQL struct {
	PostgreSQL string // such as "USING gin (title gin_trgm_ops)"
	MySQL      string // also for MariaDB, such as "(title(40))" or "FULLTEXT (title)"
	SQLite     string // such as "(author) WHERE draft = 0"
}

// SQLIndex adds any SQL index that is not unique, for your own queries. Open builds it, also on a table that is
// in use, and in each new version. A decision whose row is too long for the index fails with [Invalid]. If the index
// refuses a row for another reason, such as a failed cast, the transaction becomes a dead letter.
// Call it before Open. It returns t.
func (t *Table[K, R]) SQLIndex(name string, definition IndexSQL) *Table[K, R] {
	t.table.Custom = append(t.table.Custom, model.CustomIndex{Name: name, SQL: [3]string{
		sqldialect.PostgreSQL: definition.PostgreSQL, sqldialect.MySQL: definition.MySQL, sqldialect.SQLite: definition.SQLite,
	}})
	return t
}

// LockName gives the rows' locks another name than the table has, such as that of an entity which the table replaces. Call
// it before Open. It returns t.
func (t *Table[K, R]) LockName(name string) *Table[K, R] {
	t.table.Subject.LockName = waltz.LockName(name)
	return t
}

// OwnColumns says that some columns may differ from those with the same names in other services. All other columns
// that two services have in common must be computed equally. Call it before Open. It returns t.
func (t *Table[K, R]) OwnColumns(names ...string) *Table[K, R] {
	t.table.Own = append(t.table.Own, names...)
	return t
}

func (t *Table[K, R]) use(key K) (_ model.Use, err error) {
	if err := t.table.Resolve(); err != nil {
		return model.Use{}, err
	}
	u := model.Use{Of: &t.table.Subject}
	v := reflect.ValueOf(&key).Elem()
	u.Key, err = t.table.Rows.Key(v)
	if err != nil {
		return u, Invalid(fmt.Errorf("table %s: %w", t.table.Name, err))
	}
	u.Lock = u.Of.Lock(v, u.Key)
	if t.home != nil {
		u.Home = t.home(key)
	}
	return u, nil
}

// Read reads a row in a decision. No other transaction can change it between this read and the commit: if one does,
// the decision is made again. If there is no such row, the error is one of [NotFound], which the decision can return as it is.
func (t *Table[K, R]) Read(d *Decision, key K) (R, error) {
	row, found, err := t.Find(d, key)
	if err == nil && !found {
		u, _ := t.use(key) // Find has checked it
		err = model.Missing(&u)
	}
	return row, err
}

// Find is like [Table.Read], for a row that may be missing. The decision then also depends on whether the row exists.
func (t *Table[K, R]) Find(d *Decision, key K) (row R, found bool, _ error) {
	u, err := t.use(key)
	if err != nil {
		return row, false, d.fail(err)
	}
	packed, err := d.readRow(&u)
	if err != nil {
		return row, false, err
	}
	if row, found, err = t.unpack(&u, packed); err != nil {
		err = d.fail(err)
	}
	return row, found, err
}

// Has reports in a decision whether a row exists. If that can't be found out, it returns false, and the decision
// ends with the error, whatever its function returns.
func (t *Table[K, R]) Has(d *Decision, key K) bool {
	_, found, _ := t.Find(d, key)
	return found
}

// Get returns a row outside of a decision. It has the effects of everything that was committed before the call. It
// waits at most for [Options.RequestMax]. If there is no such row, the error matches [ErrNotFound]. If a dead letter
// blocks the row, the error is a *txcontext.IncompleteError.
//
// With the context of a decision, Get does the same as [Table.Read].
func (t *Table[K, R]) Get(ctx context.Context, s *Service, key K) (row R, _ error) {
	in := s.current()
	if err := in.program.CheckDeclared(&t.table); err != nil {
		return row, err
	}
	u, err := t.use(key)
	if err != nil || in.decider.within(ctx, "Table.Get", &u, func(d *Decision) { row, err = t.Read(d, key) }) {
		return row, err
	}
	packed, err := in.decider.getRow(ctx, &u)
	if _, blocked := errors.AsType[*txcontext.IncompleteError](err); blocked {
		return row, err
	} else if err != nil {
		return row, fmt.Errorf("read %s: %w", &u, err)
	}
	row, found, err := t.unpack(&u, packed)
	if err == nil && !found {
		err = model.Missing(&u)
	}
	return row, err
}

func (t *Table[K, R]) unpack(u *model.Use, packed rowtype.Row) (row R, found bool, _ error) {
	if packed == rowtype.Missing {
		return row, false, nil
	}
	if err := t.table.Rows.Unpack(u.Key, packed, reflect.ValueOf(&row).Elem()); err != nil {
		return *new(R), false, fmt.Errorf("read %s: %w", u, err)
	}
	return row, true, nil
}
