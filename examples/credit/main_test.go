package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The tests in docs also build the program as the README says, and run its sink.
func TestTheLimitHoldsAfterARestartAndARebuild(t *testing.T) {
	t.Chdir(t.TempDir())
	allDeclined := []string{"declined", "declined", "declined"}

	require.ElementsMatch(t, []string{"committed", "committed", "declined"}, outcomes(t))
	require.Equal(t, 80, owed(t))

	require.Equal(t, allDeclined, outcomes(t))
	require.Equal(t, 80, owed(t), "a restart must not apply a charge again")

	require.NoError(t, os.Remove("credit.db"))
	require.Equal(t, allDeclined, outcomes(t))
	require.Equal(t, 80, owed(t), "the table must come back from the log")
}

// outcomes runs the program in the current folder, and returns the words that it prints.
func outcomes(t *testing.T) []string {
	t.Helper()
	return strings.Fields(testrun.Printed(t, main))
}

func owed(t *testing.T) int {
	t.Helper()
	db, err := sqlite.OpenDB("credit.db")
	require.NoError(t, err)
	defer db.Close()

	var dollars int
	require.NoError(t, db.QueryRowContext(t.Context(), "SELECT sum(dollars) FROM charges").Scan(&dollars))
	return dollars
}
