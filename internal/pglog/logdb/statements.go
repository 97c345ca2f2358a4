package logdb

import (
	"context"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

// Statements runs each statement on a connection of one kind. Its methods are those of pgx.
type Statements struct {
	acquire func(context.Context) (_ *pgdial.Conn, release func(), _ error)
	durable bool // its batches begin a transaction that must wait for the standbys
}

// Query runs a query. The rows also have its error.
func (s Statements) Query(ctx context.Context, query string, args ...any) (pgx.Rows, error) {
	conn, release, err := s.acquire(ctx)
	if err != nil {
		return pgx.FailedBatchResults(new(pgx.Batch), err).Query() // closed rows, and err
	}

	keepPrepared(ctx, conn, query, args)
	rows, err := conn.Query(ctx, query, args...)
	lent := lentRows{rows, sync.OnceFunc(release)}
	if err != nil {
		lent.Close()
	}
	return lent, err
}

// QueryRow returns a row that runs the query when it is scanned.
func (s Statements) QueryRow(ctx context.Context, query string, args ...any) pgx.Row {
	return scanFunc(func(to ...any) error {
		rows, _ := s.Query(ctx, query, args...) // the rows have the error
		_, err := pgx.CollectOneRow(rows, func(row pgx.CollectableRow) (struct{}, error) { return struct{}{}, row.Scan(to...) })
		return err
	})
}

// Exec runs statements without results.
func (s Statements) Exec(ctx context.Context, query string, args ...any) (pgconn.CommandTag, error) {
	conn, release, err := s.acquire(ctx)
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	defer release()
	return conn.Exec(ctx, query, args...)
}

// SendBatch runs queries in one round trip and one transaction. Their callbacks get the results.
func (s Statements) SendBatch(ctx context.Context, batch *pgx.Batch) error {
	conn, release, err := s.acquire(ctx)
	if err != nil {
		return err
	}
	defer release()

	for _, q := range batch.QueuedQueries {
		keepPrepared(ctx, conn, q.SQL, q.Arguments)
	}
	return conn.SendBatch(ctx, batch).Close()
}

// keepPrepared prepares a statement behind a proxy that shares no sessions. On a direct connection, the driver does that.
func keepPrepared(ctx context.Context, conn *pgdial.Conn, query string, args []any) {
	if server := conn.Server(); server.Proxied && server.OwnSession {
		for _, arg := range args {
			if named, is := arg.(pgx.NamedArgs); is {
				query, _, _ = named.RewriteQuery(ctx, conn.Conn, query, nil)
			}
		}
		_, _ = conn.Prepare(ctx, query, query) // the statement itself meets the same error
	}
}

type scanFunc func(...any) error

func (f scanFunc) Scan(to ...any) error { return f(to...) }

// lentRows release their connection when they are closed.
type lentRows struct {
	pgx.Rows
	release func()
}

func (r lentRows) Close() {
	r.Rows.Close()
	r.release()
}
