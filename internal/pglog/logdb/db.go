// Package logdb opens the PostgreSQL database of a log. It owns the connections and the migrations
// of the log's schema, and says when a write is durable. Other packages own the tables.
//
// Behind a pooler, each transaction may run in another session, or even on another server. So the
// package takes no session locks, and each write checks its own durability.
package logdb

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/sql/primary/pgfollow"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// The limits of the pools. They connect on demand.
const (
	connectionsMax = 4
	urgentMax      = 2
)

// Options configure [Open]. The zero value opens an existing log.
type Options struct {
	// Create creates the schema and its tables if they are missing.
	Create bool
	// Logger gets a line when the database can't be reached, or its server changes. Default: none.
	Logger *slog.Logger
}

// DB is the database of one log. Its methods may be called concurrently.
type DB struct {
	address  string
	schema   string
	logID    string // see Pin
	logger   *slog.Logger
	follower *pgfollow.Follower
	pool     *pgxpool.Pool
	urgent   *pgxpool.Pool
	direct   atomic.Bool  // each connection has a session to itself
	searched atomic.Int64 // the period of the last search for frozen writers
}

// Open connects to the database of a log. It waits for an unreachable database until ctx ends. If
// there is no log and none may be created, the error is a [*NoLogError].
func Open(ctx context.Context, address string, o Options) (*DB, error) {
	db := &DB{address: safeurl.Show(address), logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}
	config, err := db.configure(address)
	if err != nil {
		return nil, err
	}
	config, db.follower = pgdial.Follow(config, primary.Options{Writes: true, Logger: o.Logger})
	if err := db.await(ctx, config, o.Create); err != nil {
		db.follower.Close()
		return nil, db.explain(err)
	}
	return db, nil
}

// await repeats connect while its error may pass.
func (db *DB) await(ctx context.Context, config *pgxpool.Config, create bool) error {
	pauses := retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second, Jitter: 0.2}
	var last error
	for {
		err := pgdial.OneLine(db.connect(ctx, config, create))
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %w", context.Cause(ctx), cmp.Or(last, err))
		case !Transient(err):
			return err
		case last == nil:
			db.logger.Warn("waiting for the database of the log", "database", db.address, "error", err)
		}
		last = err
		_ = pauses.Wait(ctx) // the next attempt fails if ctx has ended
	}
}

// connect opens both pools, or neither. If the server is short of connections, processes that held one
// and waited for the other would block each other.
func (db *DB) connect(ctx context.Context, config *pgxpool.Config, create bool) (err error) {
	if err := db.prepare(ctx, config, create); err != nil {
		return err
	}
	if db.pool, err = db.newPool(ctx, config, connectionsMax, settings("SESSION")); err != nil {
		return err
	}
	if db.urgent, err = db.newPool(ctx, config, urgentMax, volatileSettings("SESSION")); err != nil {
		pgdial.ClosePool(db.pool)
	}
	return err
}

// prepare checks the server and the schema, and creates what is missing.
func (db *DB) prepare(ctx context.Context, config *pgxpool.Config, create bool) error {
	conn, err := pgdial.Connect(ctx, config)
	if err != nil {
		return refuseStandby(err, &config.ConnConfig.Config)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }() // it has only read
	if err := checkServer(ctx, conn); err != nil {
		return err
	}
	direct, err := pgaddress.OwnSession(ctx, conn.PgConn(), &config.ConnConfig.Config)
	if err != nil {
		return err
	}
	db.direct.Store(direct)
	return db.ensureSchema(ctx, conn, config, create)
}

// Close closes all connections. It waits for those that are in use, and may be called twice.
func (db *DB) Close() {
	pgdial.ClosePool(db.pool)
	pgdial.ClosePool(db.urgent)
	db.follower.Close()
}

// Address returns the address of the database, without user, password and parameters.
func (db *DB) Address() string { return db.address }

// Schema returns the name of the log's schema.
func (db *DB) Schema() string { return db.schema }

// Logger returns the logger of the options. It is never nil.
func (db *DB) Logger() *slog.Logger { return db.logger }

// SQL replaces each {schema} in a statement by the quoted name of the log's schema.
func (db *DB) SQL(text string) string {
	return strings.ReplaceAll(text, "{schema}", pgx.Identifier{db.schema}.Sanitize())
}

// Pool returns the connections for reads. [DB.Durable] uses them, too.
func (db *DB) Pool() *pgxpool.Pool { return db.pool }

// Urgent returns the connections for short statements that must not wait behind commits and long
// reads. Write on them with [DB.Volatile].
func (db *DB) Urgent() *pgxpool.Pool { return db.urgent }
