package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The example needs a server, so it has no comment with its output, and go test would only compile it.
func TestTheExampleCommitsDeclinesAndVerifies(t *testing.T) {
	t.Setenv("WALTZ_DB", postgres.EmptyDatabase(t))
	t.Setenv("SCRATCH_DB", postgres.EmptyDatabase(t))

	printed := testrun.Printed(t, Example)

	require.Equal(t, "committed\ndeclined\nview bikes: replayed 1 transaction\n  ok     rentals: 1 row\n", printed)
}
