package sinks

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// onRetry is log output that calls a function when a sink says that it tries again.
type onRetry func()

func (do onRetry) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "the database does not answer") {
		do()
	}
	return len(line), nil
}

// startsAfter demands that a sink fails to open at first, and opens after repair was called.
func startsAfter(t *testing.T, db string, repair func()) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var retried, opened bool
	logger := slog.New(slog.NewTextHandler(onRetry(func() {
		if !retried {
			repair()
		}
		retried = true
	}), nil))
	log := applier.FromClient(waltztest.New(t, 1).Client())
	err := names(t, db, "stop").Run(ctx, log, applier.Options{Logger: logger}, func(View) {
		opened = true
		stop()
	})
	require.NoError(t, err)
	require.True(t, retried)
	require.True(t, opened)
}

// asNewUser returns a name for a user, and the address of a database with that user.
func asNewUser(t *testing.T, db string) (user, address string) {
	u, err := url.Parse(db)
	require.NoError(t, err)
	user = "u" + strings.ToLower(rand.Text())
	u.User = url.UserPassword(user, "pw")
	return user, u.String()
}

func TestRunWaitsForItsDatabase(t *testing.T) {
	t.Parallel()
	exec := func(t *testing.T, db string, statements ...string) {
		require.NoError(t, sqldb.Exec(t.Context(), db, statements...))
	}
	t.Run("postgresql has no free connection", func(t *testing.T) {
		db := servers.PostgreSQL(t).NewDatabase(t)
		user, address := asNewUser(t, db)
		exec(t, db, "CREATE ROLE "+user+" LOGIN CONNECTION LIMIT 0", "GRANT ALL ON SCHEMA public TO "+user)
		startsAfter(t, address, func() { exec(t, db, "ALTER ROLE "+user+" CONNECTION LIMIT -1") })
	})
	t.Run("mariadb has no free connection", func(t *testing.T) {
		db := servers.MariaDB(t).NewDatabase(t)
		user, address := asNewUser(t, db)
		exec(t, db, "CREATE USER "+user+" IDENTIFIED BY 'pw' WITH MAX_USER_CONNECTIONS 1", "GRANT ALL ON * TO "+user)
		other, err := sqldb.Open(address)
		require.NoError(t, err)
		defer other.Close()
		require.NoError(t, other.PingContext(t.Context()))
		startsAfter(t, address, func() { exec(t, db, "ALTER USER "+user+" WITH MAX_USER_CONNECTIONS 0") })
	})
	t.Run("postgresql has no primary", func(t *testing.T) {
		db := servers.PostgreSQL(t).NewDatabase(t)
		user, address := asNewUser(t, db)
		exec(t, db, "CREATE ROLE "+user+" LOGIN", "GRANT ALL ON SCHEMA public TO "+user,
			"ALTER ROLE "+user+" SET default_transaction_read_only = on")
		startsAfter(t, address+"&target_session_attrs=read-write", func() { exec(t, db, "ALTER ROLE "+user+" RESET ALL") })
	})
	for name, server := range map[string]func(testing.TB) *dbtest.Server{"postgresql": servers.PostgreSQL, "mariadb": servers.MariaDB} {
		t.Run(name+" is down behind a proxy", func(t *testing.T) {
			proxy := dbtest.NewProxy(t, server(t).NewDatabase(t))
			proxy.Refuse()
			startsAfter(t, proxy.URL(), proxy.Accept)
		})
	}
}

func TestRunEndsIfItsDatabaseDoesNotExist(t *testing.T) {
	t.Parallel()
	log := applier.FromClient(waltztest.New(t, 1).Client())
	for _, db := range []string{servers.PostgreSQL(t).URL("missing"), servers.MariaDB(t).URL("missing"), "sqlite://" + t.TempDir() + "/missing/view.db"} {
		require.Error(t, names(t, db, "stop").Run(t.Context(), log, applier.Options{}, nil))
	}
}
