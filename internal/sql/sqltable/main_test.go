package sqltable_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

// database has the handles that an applier gives to handlers and to snapshots.
type database struct {
	dialect     sqldialect.Dialect
	pool        *sql.DB
	write, read func(do func(sqltable.Conn) error) error
}

func open(t *testing.T, d sqldialect.Dialect) *database {
	switch d {
	case sqldialect.PostgreSQL:
		return openWith(t, d, servers.PostgreSQL(t).NewDatabase(t), postgres.OpenLog,
			func(tx *postgres.Tx) sqltable.Conn { return pgxConn{uncounted{}, tx.Queue, tx} },
			func(s *postgres.Snapshot) sqltable.Conn {
				return pgxConn{uncounted{}, func(ctx context.Context, query string, args ...any) error {
					_, err := s.Exec(ctx, query, args...)
					return err
				}, s}
			})
	case sqldialect.MySQL:
		return openWith(t, d, servers.MariaDB(t).NewDatabase(t), mysql.OpenLog, standard[*mysql.Tx], standard[*mysql.Snapshot])
	}
	return openWith(t, d, "sqlite://"+filepath.Join(t.TempDir(), "test.db"), sqlite.OpenLog, standard[sqlite.Tx], standard[sqlite.Snapshot])
}

func openWith[W, R any](t *testing.T, d sqldialect.Dialect, address string,
	openLog func(context.Context, applier.Log, string, applier.Options, ...applier.Handler[W]) (*applier.Applier[W, R], error),
	write func(W) sqltable.Conn, read func(R) sqltable.Conn,
) *database {
	ctx, log := t.Context(), memlog.New("log", 1)
	a, err := openLog(ctx, log, address, applier.Options{Name: "test", Version: 1, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, a.Close()) })
	pool, err := sqldb.Open(address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	marks, err := a.Database().Load(ctx, driver.Identity{Name: "test", Version: 1, LogID: "log"}, 1, nil)
	require.NoError(t, err)
	mark := waltz.None
	return &database{
		dialect: d, pool: pool,
		write: func(do func(sqltable.Conn) error) error {
			next := log.Append(0, waltz.Transaction{})
			err := a.Database().Apply(ctx, &driver.Step[W]{
				Ref: marks[0].Ref, Old: mark, New: next, Transactions: 1,
				Work: func(_ context.Context, tx W) error { return do(write(tx)) },
			})
			if err == nil {
				mark = next
			}
			return err
		},
		read: func(do func(sqltable.Conn) error) error {
			return a.Snapshot(ctx, 0, "", func(_ context.Context, s R, _ txcontext.State) error { return do(read(s)) })
		},
	}
}

// create creates a table. A column is a name and a type.
func (db *database) create(t *testing.T, name string, keys int, columns []string, indexes ...[]string) *sqltable.Table {
	table := describe(t, db.dialect, name, keys, columns, indexes...)
	require.Empty(t, table.Refusals())
	db.exec(t, table.Create())
	for i, index := range indexes {
		db.exec(t, table.CreateIndex(fmt.Sprint(name, "_", i), index))
	}
	return table
}

func describe(t *testing.T, d sqldialect.Dialect, name string, keys int, columns []string, indexes ...[]string) *sqltable.Table {
	table := &sqltable.Table{Dialect: d, Name: name, Keys: keys, Indexes: indexes}
	for _, c := range columns {
		name, text, _ := strings.Cut(c, " ")
		kind, err := schema.Parse(text)
		require.NoError(t, err)
		table.Columns = append(table.Columns, sqltable.Column{Name: name, Type: kind})
	}
	return table
}

func (db *database) exec(t *testing.T, query string) {
	_, err := db.pool.ExecContext(t.Context(), query)
	require.NoError(t, err, query)
}

// uncounted completes a Conn. Tables never wait for a count, which would cost a round trip.
type uncounted struct{}

func (uncounted) Affected(context.Context, string, ...any) (int64, error) {
	return 0, errors.ErrUnsupported
}

type standardConn struct{ sqltable.Conn }

func standard[H sqltable.Handle](h H) sqltable.Conn { return standardConn{sqltable.Standard(h)} }

func (standardConn) Affected(ctx context.Context, query string, args ...any) (int64, error) {
	return uncounted{}.Affected(ctx, query, args...)
}

type pgxConn struct {
	uncounted
	exec   func(ctx context.Context, query string, args ...any) error
	handle interface {
		Query(ctx context.Context, query string, args ...any) (pgx.Rows, error)
	}
}

func (c pgxConn) Exec(ctx context.Context, query string, args ...any) error {
	return c.exec(ctx, query, args...)
}

func (c pgxConn) Query(ctx context.Context, query string, args []any, read func(sqltable.Scanner) error) error {
	rows, err := c.handle.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	return read(rows)
}
