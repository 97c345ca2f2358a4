// Package modeltest builds declarations and databases for the tests of a service's parts, so that
// they don't need package service.
package modeltest

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // the driver of SQLite

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz"
)

// Kind declares a kind with JSON data. write may be nil.
func Kind[T any](name string, write func(*model.Writes, T), tables ...*model.Table) model.Declaration {
	d := model.Declaration{Name: name, Header: txn.HeaderOf(name), Type: reflect.TypeFor[T](), JSON: true, Encode: json.Marshal}
	d.Decode = func(c waltz.Committed) (any, error) {
		var v T
		if err := json.Unmarshal(c.Data, &v); err != nil {
			return nil, fmt.Errorf("transaction %d: %w", c.ID, err)
		}
		return v, nil
	}
	if write != nil {
		d.Write = func(w *model.Writes, v any) { write(w, v.(T)) }
	}
	for _, t := range tables {
		d.Subjects = append(d.Subjects, &t.Subject)
	}
	return d
}

type counter struct{ N int64 }

// Table returns a table of counters, with the columns id and n.
func Table(name string) *model.Table {
	t := &model.Table{Name: name, KeyType: reflect.TypeFor[string](), RowType: reflect.TypeFor[counter]()}
	t.Subject = model.Subject{LockName: waltz.LockName(name), Placement: model.Together, Table: t}
	t.Memory = memory.NewEntity(name, func(context.Context, model.View, []string) (map[string]rowtype.Row, error) { return nil, nil })
	return t
}

// Use names a row or an entity.
func Use(of *model.Subject, key string) *model.Use {
	return &model.Use{Of: of, Key: key, Lock: of.LockName.Text(key)}
}

// Add adds n to a counter. One that becomes 0 is deleted.
func Add(w *model.Writes, t *model.Table, key string, needs model.Need, n int64) {
	if !w.MayChange(t) {
		return
	}
	w.Add(Use(&t.Subject, key), needs, rowtype.Missing, func(_ *model.Use, old rowtype.Row) (rowtype.Row, error) {
		var c counter
		if old != rowtype.Missing {
			if err := t.Rows.Unpack(key, old, reflect.ValueOf(&c).Elem()); err != nil {
				return old, err
			}
		}
		c.N += n
		if c.N == 0 {
			return rowtype.Missing, nil
		}
		return t.Rows.Pack(key, reflect.ValueOf(&c).Elem())
	})
}

// SQLite returns a database in memory, after some statements. It has a single connection, so BEGIN
// and ROLLBACK work as statements.
func SQLite(t testing.TB, statements ...string) model.View {
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	v := model.View{SQL: database{db}, Dialect: sqldialect.SQLite}
	for _, s := range statements {
		require.NoError(t, v.SQL.Exec(t.Context(), s))
	}
	return v
}

type database struct{ db *sql.DB }

func (d database) Native() any { return d.db }

func (d database) Exec(ctx context.Context, query string, args ...any) error {
	_, err := d.db.ExecContext(ctx, query, args...)
	return err
}

func (d database) QueryRow(ctx context.Context, query string, args ...any) model.Row {
	return d.db.QueryRowContext(ctx, query, args...)
}

func (d database) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	return d.db.QueryContext(ctx, query, args...) //nolint:rowserrcheck // the caller owns the rows
}
