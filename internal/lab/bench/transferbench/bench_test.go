package transferbench

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func small(t *testing.T) Options {
	return Options{Database: servers.PostgreSQL(t).NewDatabase(t), Dir: t.TempDir(), Duration: 100 * time.Millisecond, Rounds: 1, Progress: func(string) {}}
}

// Run fails if a balance is wrong, or if transfers in both directions end in a deadlock.
func TestAllImplementationsAreExact(t *testing.T) {
	o := small(t)
	o.Instances = 2
	r, err := Run(t.Context(), o, Case{Callers: 8, Accounts: 3}, Tables, Changes, Updates)
	require.NoError(t, err)
	require.Len(t, r, 4)
	left, err := os.ReadDir(o.Dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestWrongTablesFailTheRun(t *testing.T) {
	o := small(t)
	for statement, want := range map[string]string{
		`UPDATE accounts SET balance = balance + id - 1`:  "and 2 wrong balances", // their sum is right
		`INSERT INTO transfers VALUES ('stray', 0, 1, 0)`: "and 0 wrong balances",
	} {
		_, err := o.run(t.Context(), Case{Callers: 2, Accounts: 3, Busy: true}, func(ctx context.Context, address string, do func(context.Context, bank) error) error {
			return Case{Accounts: 3}.openSQL(ctx, address, func(ctx context.Context, b bank) error {
				require.NoError(t, sqldb.Exec(ctx, address, statement))
				return do(ctx, b)
			})
		})
		require.ErrorContains(t, err, want)
	}
}
