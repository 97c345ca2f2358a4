package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/migrations"
)

// dbFlags are the flags of every command that talks to a database.
func dbFlags(cmd *command) {
	cmd.Flags().StringVar(&cmd.db, "db", "", "database: sqlite://file, postgres://user:pw@host/db or mysql://user:pw@host:port/db")
	need(cmd, "db")
}

// openDB returns a pool for the database that --db names. It does not connect yet.
func openDB(addr string) (*sql.DB, migrations.Dialect, error) {
	dialect, err := sqldb.DialectOf(addr)
	if err != nil {
		return nil, "", asUsage(err)
	}
	db, err := sqldb.Share(addr)
	return db, dialect, asUsage(err)
}

// checkDB checks the address of a database without connecting to it.
func checkDB(addr string) error {
	db, _, err := openDB(addr)
	if err != nil {
		return err
	}
	return db.Close()
}

const (
	answerLate = 2 * time.Second  // after this time, the user is told what the command waits for
	answerMax  = 10 * time.Second // the longest time for a database's first answer
)

// connectDB returns an error if the database does not answer. It does not connect to
// SQLite: that has no server, and the connection would create the file.
func connectDB(ctx context.Context, stderr io.Writer, addr string) error {
	db, dialect, err := openDB(addr)
	if err != nil {
		return err
	}
	if dialect != migrations.SQLite {
		err = awaitAnswer(ctx, stderr, db, safeurl.Show(addr), answerLate, answerMax)
	}
	return errors.Join(err, db.Close())
}

func awaitAnswer(ctx context.Context, stderr io.Writer, db *sql.DB, where string, late, most time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	answered := make(chan error, 1)
	go func() { answered <- db.PingContext(ctx) }()
	select {
	case err := <-answered:
		return err
	case <-time.After(late):
	}
	fmt.Fprintf(stderr, "waiting for %s to answer: it may be busy, or another kind of server\n", where)
	err := <-answered
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s gave no answer within %s: check that the port is that of this kind of database (%w)", where, most, err)
	}
	return err
}

// mustExist returns an error if the address names an SQLite file that does not exist.
// remedy is the command that creates it.
func mustExist(addr, remedy string) error {
	if _, err := sqlite.Path(addr); err != nil && sqlite.IsURL(addr) {
		return asUsage(err)
	}
	err := viewdb.Find(addr)
	if errors.Is(err, viewdb.ErrMissing) {
		return fmt.Errorf("%w; to make it: %s", err, remedy)
	}
	return err
}

func asUsage(err error) error {
	if err == nil {
		return nil
	}
	return usagef("--db: %w", err)
}

// blameSchema adds the remedy to an error if Waltz's tables are those of an earlier release. It is not
// checked beforehand, because a command that can work on old tables should.
func blameSchema(ctx context.Context, addr string, err error) error {
	if err == nil || usage.Is(err) {
		return err
	}
	var has int64
	failed := viewdb.With(addr, func(db viewdb.DB) (err error) {
		has, _, err = db.Schema(ctx)
		return err
	})
	if failed == nil && has > 0 && has < migrations.Inspectable {
		return fmt.Errorf("%w; Waltz's tables are those of an earlier release: stop its programs, and run waltz migrate up", err)
	}
	return err
}
