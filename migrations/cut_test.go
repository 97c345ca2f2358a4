package migrations_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

// The connection breaks during a statement, so nobody knows whether it was executed.
// The next run must find out. The short form of the test has each moment and each
// statement once, and not with each other.
func TestConnectionCut(t *testing.T) {
	// Each statement is one packet, so it arrives at one moment.
	parameters := map[migrations.Dialect]string{migrations.Postgres: "default_query_exec_mode=exec", migrations.MySQL: "interpolateParams=true"}
	for _, d := range withUsers {
		t.Run(string(d), func(t *testing.T) {
			t.Parallel()
			db := newDatabase(t, d)
			for i, moment := range []tcplink.Moment{tcplink.BeforeSent, tcplink.InFlight, tcplink.Answered} {
				for j, text := range []string{"waltz_keys (", "INSERT INTO waltz_migrations", "owner = "} {
					if testrun.Size(i != j, false, false) {
						continue
					}
					proxy := dbtest.NewProxy(t, db.url)
					proxied := openDatabase(t, proxy.URL()).with(t, parameters[d])
					happened := proxy.CutAt(moment, text)
					_, err := proxied.migrator(t).Up(t.Context())
					<-happened
					if text == "owner = " {
						require.NoError(t, err, "the lock is tried again")
					}
					db.up(t)
					// What is in flight may be done after the next run has looked: a row that is
					// there twice does no harm.
					require.Equal(t, all(db.migrator(t)), slices.Compact(db.recorded(t)))
					db.empty(t)
				}
			}
		})
	}
}
