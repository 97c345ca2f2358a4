package viewsbench

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func tiny(t *testing.T, database string) Options {
	return Options{
		Client: waltztest.New(t, 1).Client(), Database: database, Modes: Modes(),
		Orders: 123, Batch: 25, Batches: 2, Rounds: 2, Idle: 2, Progress: func(string) {},
	}
}

func sqliteFile(t *testing.T) string { return "sqlite://" + filepath.Join(t.TempDir(), "bench.db") }

// Run fails if a table lacks rows, or if a view differs from its SELECT.
func TestEachModeIsRightOrLeftOut(t *testing.T) {
	testrun.Long(t)
	for name, database := range map[string]func(*testing.T) string{
		"sqlite":   sqliteFile,
		"postgres": func(t *testing.T) string { return servers.PostgreSQL(t).NewDatabase(t) },
		"mariadb":  func(t *testing.T) string { return servers.MariaDB(t).NewDatabase(t) },
	} {
		t.Run(name, func(t *testing.T) {
			if name != "sqlite" {
				testrun.Long(t)
			}
			t.Parallel()
			f, err := Run(t.Context(), tiny(t, database(t)))
			require.NoError(t, err)
			var modes []Mode
			for _, r := range f.Modes {
				modes = append(modes, r.Mode)
				require.Positive(t, r.MeanBatch)
				require.LessOrEqual(t, r.MeanBatch, 25.0)
			}
			for _, o := range f.LeftOut {
				modes = append(modes, o.Mode)
				require.Equal(t, PgIVM, o.Mode)
			}
			require.Equal(t, Modes(), modes)
		})
	}
}

func TestWrongViewIsFound(t *testing.T) {
	o := tiny(t, sqliteFile(t))
	c := &comparison{Options: o, dialect: migrations.SQLite, log: applier.FromClient(o.Client), shop: newShop(o.Client, o.Orders)}
	require.NoError(t, c.inPlaces(t.Context(), []Mode{Refresh}, func(ctx context.Context) error {
		p := c.places[0]
		require.NoError(t, p.prepare(ctx))
		require.NoError(t, p.checkView(ctx))
		require.NoError(t, sqldb.Exec(ctx, p.address, "UPDATE revenue SET total = total + 1"))
		require.ErrorContains(t, p.checkView(ctx), "where its SELECT has")
		require.NoError(t, sqldb.Exec(ctx, p.address, "DELETE FROM revenue"))
		require.ErrorContains(t, p.checkView(ctx), "has 0 rows")
		return nil
	}))
}
