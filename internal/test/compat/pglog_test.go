//go:build compat

package compat

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// newPostgreSQLHall returns a deployment whose log and tables are in one new database, and its address.
func newPostgreSQLHall(t *testing.T, failures map[string]int) (deployment, string) {
	db := servers.PostgreSQL(t).NewDatabase(t)
	log := withParameters(t, db, fmt.Sprint("partitions=", partitions))
	return newHall(t, failures).with("WALTZ_LOG="+log, "WALTZ_DB="+db), db
}

func withParameters(t *testing.T, address, parameters string) string {
	u, err := url.Parse(address)
	require.NoError(t, err)
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+parameters, "&")
	return u.String()
}

// Instances of a release and of the checkout serve one log in PostgreSQL, and decide side by side.
// Each takes the log and the reactions over from the other.
func TestPostgreSQLLogSideBySide(t *testing.T) {
	eachBaseline(t, checkPostgreSQLLog, func(t *testing.T, old, now *release) {
		const outcomes = "SELECT mails, count(*) FROM seats GROUP BY mails"
		h, db := newPostgreSQLHall(t, nil)
		before := h.serve(old)
		first := before.book("first")

		after := h.serve(now)
		require.Equal(t, first, after.book("first"), "the idempotency key is known")
		raceForRow(t, "A", before, after)
		after.awaitHeartbeats(old, db, db, 2)
		after.awaitHeartbeats(now, db, db, 2)

		before.Kill()
		second := after.book("second")
		awaitRows(t, after.daemon, db, outcomes, "1|12")

		// The rollback.
		before = h.serve(old)
		require.Equal(t, second, before.book("second"))
		raceForRow(t, "B", before, after)
		after.stop(t)
		before.book("third")
		awaitRows(t, before.daemon, db, outcomes, "1|23")

		h.command(old, 0, "verify")
		h.command(now, 0, "verify")
	})
}

// raceForRow asks two instances at once for each of ten seats. Exactly one must sell the seat, and both
// must then show it.
func raceForRow(t *testing.T, row string, one, other *instance) {
	t.Helper()
	for n := range 10 {
		seat := fmt.Sprint(row, n)
		statuses := make([]int, 2)
		errs := make([]error, 2)

		var callers sync.WaitGroup
		for i, at := range []*instance{one, other} {
			callers.Go(func() {
				statuses[i], _, errs[i] = request(patient(t), "POST", "http://"+at.address+"/bookings", "", booking(seat))
			})
		}
		callers.Wait()

		require.NoError(t, errors.Join(errs...))
		require.ElementsMatch(t, []int{http.StatusOK, http.StatusConflict}, statuses, seat)
		require.JSONEq(t, "17", one.get("/seats/"+seat))
		require.JSONEq(t, "17", other.get("/seats/"+seat))
	}
}

// The checkout fences a release, and finishes its open effect. After the fence is moved back, the release
// does the same for the checkout.
func TestPostgreSQLLogTakeoverAndRollback(t *testing.T) {
	eachBaseline(t, checkPostgreSQLLog, func(t *testing.T, old, now *release) {
		h, db := newPostgreSQLHall(t, map[string]int{
			callPath(old, "A1"): http.StatusServiceUnavailable,
			callPath(now, "A2"): http.StatusServiceUnavailable,
		})
		before := h.serve(old)
		first := before.book("A1")
		h.awaitCall(before, old, "A1")

		after := h.with("HALL_FENCE=1").serve(now)
		requireFenced(t, before)
		require.Equal(t, first, after.book("A1"))
		second := after.book("A2")
		h.awaitCall(after, now, "A2")
		awaitRows(t, after.daemon, db, mails, "A1|1", "A2|0")
		before.Kill() // unless it has stopped at the checkout's first transaction

		run(t, now.waltz(t), "service", "fence", "hall", "--back", "--log", db, "--db", db)
		requireFenced(t, after)
		before = h.serve(old)
		require.Equal(t, second, before.book("A2"))
		before.book("A3")
		awaitRows(t, before.daemon, db, mails, "A1|1", "A2|1", "A3|1")

		h.requireOneKey(old, now, "A1")
		h.requireOneKey(old, now, "A2")
	})
}

// requireFenced checks that an instance refuses a booking, or has stopped by itself because of the fence.
func requireFenced(t *testing.T, i *instance) {
	t.Helper()
	status, answer, err := request(patient(t), "POST", "http://"+i.address+"/bookings", "", booking("fenced"))
	if err == nil {
		require.Equal(t, http.StatusServiceUnavailable, status, answer)
		return
	}

	require.Error(t, i.Wait(patient(t)))
	require.Positive(t, i.said("committed under fence"))
}

// The checkout obeys the seal of a release, and finishes the move of that log into PostgreSQL.
func TestSealedLog(t *testing.T) {
	eachBaseline(t, checkSeal, func(t *testing.T, old, now *release) {
		dir := t.TempDir()
		server, log := startLog(t, old, dir)
		backup := filepath.Join(t.TempDir(), "backup")
		pay(t, old, log, 0)
		pay(t, old, log, 1)
		stored := records(t, old, log)

		run(t, old.waltz(t), "log", "seal", "--log", log)
		run(t, old.waltz(t), "backup", "run", "--log", log, "--to", backup)
		server.stop(t)

		_, log = startLog(t, now, dir)
		_, err := try(patient(t), now.waltz(t), "log", "append", "--log", log, "late")
		require.ErrorContains(t, err, "sealed")

		moved := servers.PostgreSQL(t).NewDatabase(t)
		run(t, now.waltz(t), "restore", "--from", backup, "--move-from", log, "--into", moved)
		require.Equal(t, stored, records(t, old, moved))

		run(t, now.waltz(t), "log", "unseal", "--log", log)
		pay(t, old, log, 2)
	})
}
