package sinkbench

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// The command's tests have SQLite. MariaDB's default collation is one that a view refuses for a key.
func TestTheBenchmarkRunsOnMariaDB(t *testing.T) {
	database := dbtest.MariaDB(t).NewDatabase(t)

	f, err := Run(t.Context(), Options{Client: waltztest.New(t, 1).Client(), Database: database, Transactions: 100, Rounds: 1, Progress: func(string) {}})

	require.NoError(t, err)
	require.Positive(t, f.HandPerSec)
	require.Positive(t, f.PerSec)
}
