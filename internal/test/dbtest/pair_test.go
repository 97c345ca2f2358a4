package dbtest_test

import (
	"database/sql"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// openAny returns a pool that makes a new connection for each statement.
func openAny(t *testing.T, address string) *sql.DB {
	t.Helper()
	if strings.HasPrefix(address, "mysql") {
		return open(t, address)
	}
	db, err := sql.Open("pgx", address)
	require.NoError(t, err)
	db.SetMaxIdleConns(0)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func TestAPairFailsOverAgainAndAgain(t *testing.T) {
	testrun.Long(t)
	for name, start := range map[string]func(testing.TB) *dbtest.Pair{"postgresql": dbtest.PostgreSQLPair, "mariadb": dbtest.MariaDBPair} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pair := start(t)
			database := pair.CreateDatabase(t)
			db := openAny(t, pair.URL(database))
			const insert = "INSERT INTO t VALUES (1)"
			write := func() error {
				_, err := db.Exec(insert)
				return err
			}
			writable := func() { require.NoError(t, write()) }
			readOnly := func() { require.ErrorContains(t, write(), "read-only") }
			rows := func() (n int) {
				require.NoError(t, db.QueryRow("SELECT count(*) FROM t").Scan(&n))
				return n
			}
			_, err := db.Exec("CREATE TABLE t (a int)")
			require.NoError(t, err)
			writable()
			dump := pair.Dump(t, database)

			stale, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer stale.Close()
			pair.SwitchOver(t, readOnly)
			_, err = stale.ExecContext(t.Context(), insert)
			require.ErrorContains(t, err, "read-only", "an open connection stays on the old primary")
			writable()
			require.Equal(t, 2, rows(), "a switchover loses nothing")

			pair.NewStandby(t)
			ended := make(chan struct{})
			pair.KillPrimaryInCommit(t, func() {
				writable()
				go func() {
					defer close(ended)
					for err := error(nil); err == nil; {
						err = write()
					}
				}()
			})
			<-ended
			require.Equal(t, 2, rows(), "the standby lacks the last commits")

			pair.NewStandby(t)
			pair.ComeBackReadOnly(t, readOnly)
			writable()
			require.NoError(t, pair.Load(database, dump))
			require.Equal(t, 1, rows())
		})
	}
}
