package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
)

// At returns the database at an address, for package service. [Open] describes the address.
func At(url string) anydb.Database {
	return at(url, func() (pgdial.Config, error) {
		c, err := pgdial.Parse(url)
		if err != nil {
			return c, fmt.Errorf("open the database: %w", err)
		}
		return c, nil
	})
}

// AtConfig returns the database of a configuration, for package service. [OpenConfig]
// describes the configuration. A password that BeforeConnect sets also serves a log with the same user, hosts and database.
func AtConfig(config *pgxpool.Config) anydb.Database {
	pgdial.SharePassword(config.ConnConfig, config.BeforeConnect)
	return at(config.ConnString(), sync.OnceValues(func() (pgdial.Config, error) { return pgdial.Adopt(config) }))
}

// at returns a database. configure is called at each use, and url only tells databases apart.
func at(url string, configure func() (pgdial.Config, error)) anydb.Database {
	return anydb.Driver[*Tx, *Snapshot]{
		Address: url, Dialect: migrations.Postgres,
		OpenDB: func(string) (*sql.DB, error) {
			c, err := configure()
			if err != nil {
				return nil, err
			}
			return pgdial.OpenDB(c, nil), nil
		},
		OpenView: func(ctx context.Context, log applier.Log, _ string, o applier.Options, handlers ...Handler) (*View, error) {
			c, err := configure()
			if err != nil {
				return nil, err
			}
			return open(ctx, log, c, connlimit.WorkDefault, o, handlers)
		},
		Beside: func(ctx context.Context, suffix string) (anydb.Database, string, error) {
			return beside(ctx, configure, suffix)
		},
		Write: func(tx *Tx) anydb.SQL { return handled{tx, tx.h} },
		Read:  func(s *Snapshot) anydb.SQL { return handled{s, s.h} },
	}.Database()
}

// beside returns the schema whose name has a suffix. It alone is in the search path, so that no table of another version is found.
func beside(ctx context.Context, configure func() (pgdial.Config, error), suffix string) (anydb.Database, string, error) {
	c, err := configure()
	if err != nil {
		return nil, "", err
	}
	db := pgdial.OpenDB(c, nil)
	defer db.Close()
	var name string
	if err := db.QueryRowContext(ctx, "SELECT current_schema()").Scan(&name); err != nil {
		return nil, "", fmt.Errorf("find the current schema: %w", err)
	}
	name = viewstate.WithSuffix(sqldialect.PostgreSQL, name, suffix)
	var found bool
	const look = `SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1::text)`
	err = db.QueryRowContext(ctx, look, name).Scan(&found)
	path := pgx.Identifier{name}.Sanitize()
	if err == nil && !found {
		err = sqlcatalog.On(sqltable.Standard(db), sqldialect.PostgreSQL).Create(ctx, "CREATE SCHEMA IF NOT EXISTS "+path)
	}
	if err != nil {
		return nil, "", fmt.Errorf("create the schema %s: %w", name, err)
	}

	c.Schema = name
	return at("", func() (pgdial.Config, error) { return c, nil }), "the schema " + name, nil
}

// handled makes a anydb.SQL of a Tx or a Snapshot.
type handled struct {
	h     dbtx
	inner *handle
}

func (r handled) Exec(ctx context.Context, query string, args ...any) error {
	return conn{r.inner}.Exec(ctx, query, args...)
}

// Affected is like Exec, but waits for the answer, and returns the number of rows that were written.
func (r handled) Affected(ctx context.Context, query string, args ...any) (int64, error) {
	tag, err := r.h.Exec(ctx, query, args...)
	return tag.RowsAffected(), err
}

func (r handled) QueryRow(ctx context.Context, query string, args ...any) anydb.Row {
	return r.h.QueryRow(ctx, query, args...)
}

func (r handled) Query(ctx context.Context, query string, args ...any) (anydb.Rows, error) {
	rows, err := r.h.Query(ctx, query, args...)
	return closing{rows}, err
}

func (r handled) Native() any { return r.h }

// RewriteQueries changes all later statements of the SQL transaction, also those of the native handle.
func (r handled) RewriteQueries(rewrite func(string) string) { r.inner.rewrite = rewrite }

// closing gives pgx.Rows the method Close of database/sql.
type closing struct{ pgx.Rows }

func (c closing) Close() error {
	c.Rows.Close()
	return c.Err()
}
