//go:build compat

package compat

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// The checkout continues with the index entries, the report and the fence that a release has stored.
func TestIndexesReportAndFence(t *testing.T) {
	eachDatabase(t, checkServiceFeatures, func(t *testing.T, old, now *release, newDB func() string) {
		dir, db := t.TempDir(), newDB()
		server, log := startLog(t, old, dir)
		corrected := func(r *release, db string) *instance {
			return startService(t, r.application(t, "members"), "-report", "-lower", "-fence", "1", log, db)
		}
		club := startService(t, old.application(t, "members"), log, db)
		club.post(http.StatusOK, "/members", "", savedMember(1, "Ann", 0))
		club.post(http.StatusOK, "/members", "", savedMember(2, "Bob", 1))
		club.stop(t)
		club = corrected(old, db)
		club.post(http.StatusOK, "/members", "", savedMember(3, "Cleo", 0))
		const stored = `[{"Team":"0","Members":2,"Latest":3},{"Team":"1","Members":1,"Latest":2}]`
		require.JSONEq(t, stored, club.get("/sizes"))
		club.stop(t)
		server.stop(t)

		_, log = startLog(t, now, dir)
		club = corrected(now, db)
		require.Zero(t, club.said("filling an index"))
		require.JSONEq(t, "[1,3]", club.get("/teams/0"))
		require.JSONEq(t, stored, club.get("/sizes"))
		club.post(http.StatusConflict, "/members", "", savedMember(4, "cleo", 1))

		// A changed row leaves its old entries, and its group in the report.
		club.post(http.StatusOK, "/members", "", savedMember(3, "Dan", 1))
		club.post(http.StatusOK, "/members", "", savedMember(4, "Cleo", 1))
		requireRight := func(db string) {
			t.Helper()
			require.JSONEq(t, "[2,3,4]", club.get("/teams/1"))
			awaitRows(t, club.daemon, db, "SELECT id, email FROM members", "1|Ann", "2|Bob", "3|dan", "4|cleo")
			require.Equal(t, []string{"0|1|1", "1|3|4"}, selectRows(t, db, "SELECT team, members, latest FROM sizes"))
			require.Equal(t, []string{"8"}, selectRows(t, db, "SELECT count(*) FROM waltz_index_entries"))
		}
		requireRight(db)
		club.stop(t)

		// In a rebuild, the fence's records give each transaction its function.
		rebuilt := newSQLite(t)
		club = corrected(now, rebuilt)
		requireRight(rebuilt)
	})
}

// The commands for a service show the fields that they had in a release, and so do its metrics.
func TestServiceOutput(t *testing.T) {
	eachBaseline(t, checkOutput, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			_, log := startLog(t, r, t.TempDir())
			db := newSQLite(t)
			club := startService(t, r.application(t, "members"), "-report", "-fence", "1", "-keys", "1h", log, db)
			club.post(http.StatusOK, "/members", "ann", savedMember(1, "ann", 0))
			club.get("/sizes")
			club.awaitHeartbeats(r, log, db, 1)
			s := &session{t: t, r: r, shown: metricsOf(t, "a service", club.address)}
			s.show("service status", "members", "--log", log, "--db", db)
			s.show("service verify", "members", "--log", log, "--db", db)
			s.show("service fence", "members", "--to", "0", "--force", "--log", log, "--db", db)
			s.show("service forget", "members", "--db", db)
			return s.shown
		}
		requireNoBreaks(t, old, "members", without(show(old), show(now)))
	})
}

// The checkout obeys the horizon of a release, and moves it on. The log decides what has expired, so
// one kind of database is enough.
func TestExpiringKeys(t *testing.T) {
	eachBaseline(t, checkServiceFeatures, func(t *testing.T, old, now *release) {
		dir, db := t.TempDir(), newSQLite(t)
		server, log := startLog(t, old, dir)
		var club *instance
		serve := func(r *release, db, keysFor string) {
			club = startService(t, r.application(t, "members"), "-keys", keysFor, log, db)
		}
		send := func(key string) place {
			return position(t, club.post(http.StatusOK, "/members", key, savedMember(1, key, 0)))
		}
		awaitExpiry := func(key string, first place) {
			club.until(t, func(context.Context) error {
				if send(key) == first {
					return errors.New("the key " + key + " has not expired")
				}
				return nil
			})
		}
		serve(old, db, "1s")
		send("expired")
		awaitExpiry("later", send("later"))
		club.stop(t)
		serve(old, db, "1h")
		live := send("live")
		club.stop(t)
		server.stop(t)

		_, log = startLog(t, now, dir)
		serve(now, db, "1h")
		require.Equal(t, live, send("live"))
		again := send("expired")
		require.Greater(t, again.ID, live.ID)
		club.stop(t)

		serve(now, newSQLite(t), "1h")
		require.Equal(t, live, send("live"))
		require.Equal(t, again, send("expired"))
		club.stop(t)

		serve(now, db, "1s")
		awaitExpiry("live", live)
	})
}
