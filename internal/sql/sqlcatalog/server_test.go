package sqlcatalog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestAMissingSynchronousStandbyIsNoticed(t *testing.T) {
	testrun.Long(t)
	require.NoError(t, viewdb.With(dbtest.PostgreSQL(t).NewDatabase(t), func(db viewdb.DB) error {
		for _, names := range []string{"gone", ""} {
			for _, statement := range []string{"ALTER SYSTEM SET synchronous_commit = on", "ALTER SYSTEM SET synchronous_standby_names = '" + names + "'", "SELECT pg_reload_conf()"} {
				_, err := db.Pool.ExecContext(t.Context(), statement)
				require.NoError(t, err)
			}
			require.Eventually(t, func() bool {
				waits, err := db.Catalog().AwaitsStandby(t.Context())
				return err == nil && waits == (names != "")
			}, time.Minute, 10*time.Millisecond)
		}
		return nil
	}))
}
