package pgdial

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"regexp"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// Unwrap returns the connection in the argument of sql.Conn.Raw, or nil if it is not from [Group.DB].
func Unwrap(raw any) *Conn {
	if b, is := raw.(*borrowed); is {
		return b.lent
	}
	return nil
}

// borrowed is a connection of database/sql. It prepares nothing, and behind a pooler it gives each statement its schema.
type borrowed struct {
	*stdlib.Conn
	lent     *Conn
	returned bool
}

// IsValid keeps database/sql from holding the connection. It is not called after a driver.ErrBadConn.
func (b *borrowed) IsValid() bool {
	b.returned = true
	return false
}

func (b *borrowed) Close() error {
	if b.returned {
		b.lent.Release()
	} else {
		b.lent.Drop()
	}
	return nil
}

// Ping differs from the driver's, which would release the connection after an error.
func (b *borrowed) Ping(ctx context.Context) error { return b.lent.Ping(ctx) }

func (b *borrowed) PrepareContext(context.Context, string) (driver.Stmt, error) {
	return nil, errors.New("a shared connection prepares no statements")
}

func (b *borrowed) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	tx, err := b.Conn.BeginTx(ctx, o)
	if setPath := b.lent.SetPath(); err == nil && setPath != "" {
		err = b.run(ctx, setPath) // the pool closes a connection that is left in a transaction
	}
	return tx, err
}

// qualifiedBuild matches the statements that can't be in a transaction, if they name their schema.
var qualifiedBuild = regexp.MustCompile(`^(CREATE (UNIQUE )?INDEX CONCURRENTLY [^(]* ON|DROP INDEX CONCURRENTLY IF EXISTS|VACUUM [(][^)]*[)]) ("[^"]*")+\.`)

func (b *borrowed) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	switch {
	case !b.lacksPath() || qualifiedBuild.MatchString(query):
		return b.Conn.ExecContext(ctx, query, unprepared(args))
	case len(args) == 0: // statements that are sent together are one transaction
		return b.Conn.ExecContext(ctx, b.lent.SetPath()+";\n"+query, nil)
	}

	// The timeout frees the statement's locks if this process freezes before its commit.
	if err := b.run(ctx, "BEGIN; SET LOCAL idle_in_transaction_session_timeout = '10s'; "+b.lent.SetPath()); err != nil {
		return nil, err
	}
	result, err := b.Conn.ExecContext(ctx, query, unprepared(args))
	return result, b.commit(ctx, err)
}

func (b *borrowed) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if !b.lacksPath() {
		return b.Conn.QueryContext(ctx, query, unprepared(args))
	}

	if err := b.run(ctx, "BEGIN; "+b.lent.SetPath()); err != nil {
		return nil, err
	}
	rows, err := b.Conn.QueryContext(ctx, query, unprepared(args))
	if err != nil {
		return nil, b.commit(ctx, err)
	}
	return committingRows{rows.(*stdlib.Rows), func(err error) error { return b.commit(ctx, err) }}, nil
}

func (b *borrowed) lacksPath() bool {
	return b.lent.SetPath() != "" && b.lent.PgConn().TxStatus() == 'I'
}

func (b *borrowed) run(ctx context.Context, statements string) error {
	return b.lent.PgConn().Exec(ctx, statements).Close()
}

// commit ends the transaction of one statement, and returns the first error.
func (b *borrowed) commit(ctx context.Context, failed error) error {
	// COMMIT must run after a failed statement, too, where it rolls back.
	err := b.run(ctx, "COMMIT")
	return cmp.Or(failed, err)
}

func unprepared(args []driver.NamedValue) []driver.NamedValue {
	return append([]driver.NamedValue{{Value: pgx.QueryExecModeExec}}, args...)
}

type committingRows struct {
	*stdlib.Rows
	commit func(error) error
}

func (r committingRows) Close() error { return r.commit(r.Rows.Close()) }

// Unreplicated is [Conn.Unreplicated], for sql.Conn.Raw.
func (b *borrowed) Unreplicated() bool { return b.lent.Unreplicated() }
