package values

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/dryrun"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// Declaration is what a program says about a value. Several views may share it.
type Declaration struct {
	Table      string
	Columns    []string // as the program has listed them
	Key, Value reflect.Type
	Lock       waltz.LockName
	Revision   string // "" stands for the executable
}

// Table is a value in one view.
type Table struct {
	*Declaration
	Type *rowtype.Type
	// Client is nil if the log has only one partition.
	Client *waltz.Client

	name sqlcatalog.TableName
	sql  sqltable.Table
}

// Key identifies one row of a value.
type Key struct {
	Table     *Table
	Text      string
	Lock      waltz.LockID
	Partition waltz.Partition // the only one that may change it
}

// Change is what a transaction does to a row.
type Change struct {
	Key
	Function   func(key string, old rowtype.Row) (rowtype.Row, error)
	Overwrites bool // the function ignores the old row
}

// Next returns the new row. It may be called any number of times.
func (c *Change) Next(old rowtype.Row) (rowtype.Row, error) { return c.Function(c.Text, old) }

// Unfit returns the error for a key or a value that its table can't have. cause has no value.
func (t *Table) Unfit(cause error) error {
	return &dryrun.UnfitError{Why: fmt.Sprintf("table %s: %v", t.Table, cause)}
}

// CheckPartition returns an error unless the row belongs to a partition, because only there does its lock work.
func (k *Key) CheckPartition(p waltz.Partition) error {
	if k.Partition == p {
		return nil
	}
	return fmt.Errorf("a row of %s belongs to partition %d, and is used in partition %d, where its lock guards nothing: "+
		"set Work.Partition with the value's method Partition; rows that are used together need the same partition, which PartitionBy can give them",
		k.Table.Table, k.Partition, p)
}

// bind finds a declared value in the database.
func bind(ctx context.Context, catalog sqlcatalog.Catalog, d sqldialect.Dialect, declared *Declaration) (*Table, error) {
	columns, err := catalog.Columns(ctx, "", declared.Table)
	if err != nil {
		return nil, err
	}
	if len(columns) == 0 {
		return nil, errors.New("there is no such table, or the user may not use it: run the program's migrations first, and name the table without a schema")
	}
	t := &Table{Declaration: declared, name: sqlcatalog.TableName{Name: declared.Table}}
	if t.name.Schema, err = catalog.Schema(ctx); err != nil {
		return nil, err
	}
	key, err := primaryKey(ctx, catalog, t.name)
	if err != nil {
		return nil, err
	}

	stated := func(name string) string { return exactType(find(columns, name)) }
	if t.Type, err = rowtype.OfTable(declared.Key, declared.Value, key[0], declared.Columns, stated); err != nil {
		return nil, err
	}
	t.sql = sqltable.Table{Dialect: d, Name: declared.Table, Columns: t.Type.Columns, Keys: t.Type.Keys}
	indexes, err := catalog.IndexNames(ctx, declared.Table)
	if err != nil {
		return nil, err
	}
	t.sql.OtherIndexes = len(indexes) > 0

	if own := t.names()[:t.Type.Keys]; !slices.Equal(slices.Sorted(slices.Values(own)), key) {
		return nil, fmt.Errorf("the primary key has the columns %s, so the key must be a struct with just such fields, and it is a %s", strings.Join(key, ", "), declared.Key)
	}
	if err := t.checkColumns(columns); err != nil {
		return nil, err
	}
	return t, t.checkCascades(ctx, catalog)
}

// primaryKey returns the columns of a table's key, in alphabetical order.
func primaryKey(ctx context.Context, catalog sqlcatalog.Catalog, table sqlcatalog.TableName) ([]string, error) {
	key, err := catalog.PrimaryKey(ctx, table)
	if err != nil {
		return nil, err
	}
	if len(key) == 0 {
		return nil, errors.New("it has no primary key: add one, which is the value's key")
	}
	for i := range key {
		key[i] = strings.ToLower(key[i])
	}
	slices.Sort(key)
	return key, nil
}

func (t *Table) checkCascades(ctx context.Context, catalog sqlcatalog.Catalog) error {
	parents, err := catalog.ChangedBy(ctx, t.Table)
	if err != nil || len(parents) == 0 {
		return err
	}
	return fmt.Errorf("a statement on %s would change its rows without their locks: remove the ON DELETE and ON UPDATE actions of that foreign key", parents[0])
}

func (t *Table) names() (all []string) {
	for _, c := range t.Type.Columns {
		all = append(all, c.Name)
	}
	return all
}

// Load returns the rows that exist of some keys.
func (t *Table) Load(ctx context.Context, c sqltable.Conn, keys []string) (map[string]rowtype.Row, error) {
	return t.load(ctx, c, keys, t.sql.Load)
}

type loadFunc = func(context.Context, sqltable.Conn, [][]schema.Value, func([]schema.Value) error) error

func (t *Table) load(ctx context.Context, c sqltable.Conn, keys []string, load loadFunc) (map[string]rowtype.Row, error) {
	wanted := make([][]schema.Value, len(keys))
	for i, key := range keys {
		wanted[i] = t.Type.Cells(nil, key, rowtype.Missing)
	}

	rows := make(map[string]rowtype.Row, len(keys))
	err := load(ctx, c, wanted, func(cells []schema.Value) error {
		key, row := t.Type.OfCells(cells)
		rows[key] = row
		return nil
	})
	return rows, err
}

type ownKey struct{}

// own returns the context for the statements of this package.
func own(ctx context.Context) context.Context { return context.WithValue(ctx, ownKey{}, true) }

// IsOwn reports whether a statement with some context reads or writes values for Waltz, and is none of the program's.
func IsOwn(ctx context.Context) bool { return ctx.Value(ownKey{}) != nil }
