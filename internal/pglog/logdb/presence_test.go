package logdb

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestOnlyAStandbyThatWasJustPromotedDelaysWrites(t *testing.T) {
	pair := dbtest.PostgreSQLPair(t)
	database := pair.CreateDatabase(t)
	left := func(db *DB) time.Duration {
		server, err := db.Describe(t.Context())
		require.NoError(t, err)
		return db.presenceLeft(t.Context(), server.Started)
	}
	renew := func(db *DB) {
		_, err := db.Pool().Exec(t.Context(), db.SQL(RecordRenewal+"SELECT"), pgx.NamedArgs{"holder": 1})
		require.NoError(t, err)
	}

	first := open(t, pair.Primary().URL(database))
	require.Zero(t, left(first), "the first timeline has no former primary")
	renew(first)
	pair.CatchUp(t)
	pair.Promote(t)

	promoted := open(t, pair.Primary().URL(database))
	require.Equal(t, presenceTime, left(promoted))
	began := time.Now()
	renew(promoted)
	require.NoError(t, write(t, promoted))
	require.GreaterOrEqual(t, time.Since(began), presenceTime)

	require.Zero(t, left(open(t, pair.Primary().URL(database))), "a later process does not wait")

	moved := open(t, pair.Primary().URL(database))
	moved.settled.Store(1)
	require.Equal(t, presenceTime, left(moved), "a process that has written on another server may still be present there")
}
