//go:build compat

package compat

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const copyWarning = "the database may be a copy"

// One release records which database is production. The other runs reactions there, and holds them in a
// copy, unless the first has promoted the copy or announced the move.
func TestIdentityOfTheDatabase(t *testing.T) {
	eachDirection(t, checkIdentity, func(t *testing.T, first, second *release) {
		h, production := newPostgreSQLHall(t, nil)
		serveIn := func(r *release, db string) *instance { return h.with("WALTZ_LOG="+db, "WALTZ_DB="+db).serve(r) }
		requireProduction := func(r *release, db, seat string) {
			t.Helper()
			i := serveIn(r, db)
			i.book(seat)
			awaitRows(t, i.daemon, db, mails+" WHERE id = '"+seat+"'", seat+"|1")
			i.interrupt()
			require.Zero(t, i.said(copyWarning))
		}

		// Only the first release has written to these databases.
		requireProduction(first, production, "first")
		copied := servers.PostgreSQL(t).NewDatabase(t)
		moved := servers.PostgreSQL(t).NewDatabase(t)
		run(t, first.waltz(t), "log", "promote", "--log", production, "--move-to", moved)
		copyDatabase(t, production, copied)
		copyDatabase(t, production, moved)

		requireProduction(second, production, "same")
		requireProduction(second, moved, "moved")

		held := serveIn(second, copied)
		held.book("held")
		held.until(t, func(context.Context) error {
			require.Empty(t, h.provider.keysOf(second, "held"), "a reaction has run in a copy")
			if held.said(copyWarning) == 0 {
				return fmt.Errorf("it has not said %q", copyWarning)
			}
			return nil
		})

		if second.name == checkout { // so the release promotes a record with a member that it may not know
			require.Contains(t, selectRows(t, copied, "SELECT value FROM waltz_log.metadata WHERE key = 'identity'")[0], `"doubted":`)
		}
		run(t, first.waltz(t), "log", "promote", "--log", copied)
		awaitRows(t, held.daemon, copied, mails, "first|1", "held|1")
	})
}

// copyDatabase replaces a database in PostgreSQL with a copy of another, which nobody may use.
func copyDatabase(t *testing.T, from, to string) {
	t.Helper()
	name := func(address string) string {
		u, err := url.Parse(address)
		require.NoError(t, err)
		return strings.TrimPrefix(u.Path, "/")
	}

	execute(t, from, "DROP DATABASE "+name(to))
	execute(t, from, "CREATE DATABASE "+name(to)+" TEMPLATE "+name(from))
}
