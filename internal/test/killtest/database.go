// Package killtest has the tests of the SQL database packages that need more than package
// appliertest offers: an applier in a process of its own, which is killed, or the real log.
//
// A package describes itself in a [Database], calls [Database.Main] first in its TestMain, and has
// a test for each of the methods that are tests.
package killtest

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// Database is what differs between the database packages.
type Database[Tx, S any] struct {
	// New returns the address of an empty database.
	New func(t *testing.T) string

	// The package's functions of these names.
	Open    func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error)
	OpenLog func(context.Context, applier.Log, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error)
	OpenDB  func(string) (*sql.DB, error)

	// Exec runs a statement with a ? for each argument, in a handler.
	Exec func(ctx context.Context, tx Tx, query string, args ...any) error
	// Scan runs a query for one number on a snapshot.
	Scan func(ctx context.Context, s S, query string, n *int64) error

	// Serial is the type of a primary key that numbers the rows as they are inserted.
	Serial string
	// Others is a query that counts the other connections to the database. It is empty if there is no
	// server.
	Others string
}

// patience limits how long a test waits for something that must happen.
const patience = 2 * time.Minute

// empty returns an empty database, with one connection to it.
func (d Database[Tx, S]) empty(t *testing.T) (string, *sql.DB) {
	t.Helper()
	address := d.New(t)
	db, err := d.OpenDB(address)
	require.NoError(t, err)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return address, db
}

func execute(t *testing.T, db *sql.DB, queries ...string) {
	t.Helper()
	for _, query := range queries {
		_, err := db.ExecContext(t.Context(), query)
		require.NoError(t, err, query)
	}
}

// reader is a [sql.DB] or a [sql.Tx].
type reader interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// count runs a query for one number. The query is a format, because placeholders differ.
func count(t *testing.T, db reader, format string, args ...any) (n int64) {
	t.Helper()
	query := fmt.Sprintf(format, args...)
	require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&n), query)
	return n
}
