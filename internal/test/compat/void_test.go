//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The eighth release is the last that knows no void records. It passes them, and applies the transactions that they
// name. After a rollback, it continues on tables in which the checkout has stored letters for void transactions.

// beforeVoids runs a test for each kind of database.
func beforeVoids(t *testing.T, test func(t *testing.T, old, now *release, db string)) {
	t.Parallel()
	old, now := find(t, eighthRelease), find(t, checkout)
	onDatabases(t, func(t *testing.T, newDB func() string) { test(t, old, now, newDB()) })
}

func declareVoid(t *testing.T, r *release, log string, at place) {
	t.Helper()
	run(t, r.waltz(t), "log", "void", "--log", log, "--partition", fmt.Sprint(at.Partition), "--id", fmt.Sprint(at.ID), "--reason", "test", "--yes")
}

const voidLetters = "SELECT error_code, state FROM waltz_dead_letters"

// bothVoidLetters is what voidLetters gives if the tables have skipped one void transaction, and applied another.
func bothVoidLetters() []string { return []string{"void_applied|discarded", "void|discarded"} }

func TestAViewOfAReleasePassesVoidRecords(t *testing.T) {
	beforeVoids(t, func(t *testing.T, old, now *release, db string) {
		v := newTill(t, old, db)
		v.pay(old, "paid", 1)
		declareVoid(t, now, v.log, place{ID: 0})
		v.pay(old, "paid", 2)
		require.NoError(t, v.apply(old, "paid"))
		require.Equal(t, []string{"1", "2"}, v.amounts())

		// The upgrade.
		v.pay(old, "paid", 3)
		declareVoid(t, now, v.log, place{ID: 2})
		declareVoid(t, now, v.log, place{ID: 3})
		require.NoError(t, v.apply(now, "paid"))
		require.Equal(t, bothVoidLetters(), selectRows(t, db, voidLetters))

		// The rollback.
		v.pay(old, "paid", 4)
		declareVoid(t, now, v.log, place{ID: 6})
		v.pay(old, "paid", 5)
		require.NoError(t, v.apply(old, "paid"))
		require.Equal(t, []string{"1", "2", "4", "5"}, v.amounts())
		require.Equal(t, bothVoidLetters(), selectRows(t, db, voidLetters))
		run(t, old.waltz(t), "status", "--log", v.log, "--db", db)
		require.Contains(t, run(t, old.waltz(t), "dead", "list", "--discarded", "--view", "till", "--db", db), "void_applied")
	})
}

func TestAServiceOfAReleasePassesVoidRecords(t *testing.T) {
	beforeVoids(t, func(t *testing.T, old, now *release, db string) {
		_, log := startLog(t, old, t.TempDir())
		book := func(in *instance, seat string) place {
			return position(t, in.post(http.StatusOK, "/bookings", "", fmt.Sprintf(`{"Seat":%q}`, seat)))
		}
		const bookings = "SELECT seat FROM bookings"

		seats := startService(t, old.application(t, "seats"), log, db)
		declareVoid(t, now, log, book(seats, "A1"))
		applied := book(seats, "A2")
		awaitRows(t, seats.daemon, db, bookings, "A1", "A2")
		seats.stop(t)

		// An instance with other tables commits a booking that these have not applied.
		elsewhere := startService(t, old.application(t, "seats"), log, newSQLite(t))
		skipped := book(elsewhere, "A3")
		elsewhere.stop(t)

		// The upgrade.
		declareVoid(t, now, log, applied)
		declareVoid(t, now, log, skipped)
		seats = startService(t, now.application(t, "seats"), log, db)
		awaitRows(t, seats.daemon, db, voidLetters, bothVoidLetters()...)
		seats.stop(t)

		// The rollback.
		seats = startService(t, old.application(t, "seats"), log, db)
		declareVoid(t, now, log, book(seats, "A3"))
		book(seats, "A4")
		seats.post(http.StatusConflict, "/bookings", "", `{"Seat":"A2"}`)
		awaitRows(t, seats.daemon, db, bookings, "A1", "A2", "A3", "A4")
		seats.stop(t)
		require.Equal(t, bothVoidLetters(), selectRows(t, db, voidLetters))
	})
}

const paymentsSink = `edition: 2
sink: payments
source: { log: %q, kinds: { paid: { amount: int64 } } }
target: %q
views: [{ table: amounts, key: [amount], rules: [{ kind: paid, key: { amount: d.amount }, add: { times: 1 } }] }]
`

func TestASinkOfAReleasePassesVoidRecords(t *testing.T) {
	beforeVoids(t, func(t *testing.T, old, now *release, db string) {
		_, log := startLog(t, old, t.TempDir())
		v := till{t: t, log: log}
		file := filepath.Join(t.TempDir(), "payments.yaml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, paymentsSink, log, db), 0o600))
		applyUpTo := func(r *release, id int) []string {
			sink := start(t, r.waltz(t), "sink", "run", file)
			run(t, r.waltz(t), "sink", "wait", file, fmt.Sprint("0:", id))
			sink.stop(t)
			return selectRows(t, db, "SELECT amount, times FROM amounts")
		}

		v.pay(old, "paid", 1)
		declareVoid(t, now, log, place{ID: 0})
		v.pay(old, "paid", 2)
		require.Equal(t, []string{"1|1", "2|1"}, applyUpTo(old, 2))

		// The upgrade.
		v.pay(old, "paid", 3)
		declareVoid(t, now, log, place{ID: 2})
		declareVoid(t, now, log, place{ID: 3})
		require.Equal(t, []string{"1|1", "2|1"}, applyUpTo(now, 5))
		require.Equal(t, bothVoidLetters(), selectRows(t, db, voidLetters))

		// The rollback.
		v.pay(old, "paid", 4)
		declareVoid(t, now, log, place{ID: 6})
		v.pay(old, "paid", 5)
		require.Equal(t, []string{"1|1", "2|1", "4|1", "5|1"}, applyUpTo(old, 8))
		require.Equal(t, bothVoidLetters(), selectRows(t, db, voidLetters))
	})
}
