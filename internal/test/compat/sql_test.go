package compat

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func databaseServer(t *testing.T, system string) *dbtest.Server {
	if system == "postgresql" {
		return servers.PostgreSQL(t)
	}
	return servers.MariaDB(t)
}

// newDatabase returns the address of an empty database that belongs to no fixture.
func newDatabase(t *testing.T, system string) string {
	if system == "sqlite" {
		return "sqlite://" + filepath.Join(t.TempDir(), "tables.db")
	}
	return databaseServer(t, system).NewDatabase(t)
}

// selectRows returns the sorted rows of a query, with "|" between the columns.
func selectRows(t *testing.T, address, query string) []string {
	t.Helper()
	db, err := sqldb.Open(address)
	require.NoError(t, err)
	defer db.Close()
	rows, err := db.QueryContext(patient(t), query)
	require.NoError(t, err, query)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(t, err)
	var all []string
	for rows.Next() {
		targets := make([]any, len(columns))
		for i := range targets {
			targets[i] = new(sql.NullString)
		}
		require.NoError(t, rows.Scan(targets...))
		var values []string
		for _, target := range targets {
			values = append(values, sqlText(target.(*sql.NullString)))
		}
		all = append(all, strings.Join(values, "|"))
	}
	require.NoError(t, rows.Err())
	slices.Sort(all)
	return all
}

// requireRows checks that a query has the wanted rows, which are sorted.
func requireRows(t *testing.T, address, query string, want ...string) {
	t.Helper()
	require.Equal(t, want, selectRows(t, address, query), query)
}

// execute executes statements.
func execute(t *testing.T, address, statements string) {
	t.Helper()
	db, err := sqldb.Open(address)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(patient(t), statements)
	require.NoError(t, err, statements)
}

var decimalFraction = regexp.MustCompile(`^-?\d+\.\d+$`)

// sqlText returns a value as a string. A decimal loses its trailing zeros, since databases differ
// in those.
func sqlText(value *sql.NullString) string {
	switch {
	case !value.Valid:
		return "NULL"
	case decimalFraction.MatchString(value.String):
		return strings.TrimSuffix(strings.TrimRight(value.String, "0"), ".")
	}
	return value.String
}

// awaitRows waits until a query has the wanted rows, which are sorted. The writer must keep running.
func awaitRows(t *testing.T, writer *daemon, address, query string, want ...string) {
	t.Helper()
	writer.until(t, func(context.Context) error {
		if got := selectRows(t, address, query); !slices.Equal(got, want) {
			return fmt.Errorf("%s gives %q, want %q", query, got, want)
		}
		return nil
	})
}
