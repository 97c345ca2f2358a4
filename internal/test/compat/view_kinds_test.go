//go:build compat

package compat

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
)

// till is a log, and the database of the program in the folder till.
type till struct {
	t       *testing.T
	log, db string
}

func newTill(t *testing.T, r *release, db string) till {
	_, log := startLog(t, r, t.TempDir())
	require.NoError(t, sqldb.Exec(t.Context(), db, "CREATE TABLE payments (amount INTEGER NOT NULL CHECK (amount > 0))"))
	return till{t, log, db}
}

func (v till) pay(r *release, kind string, amount int) {
	run(v.t, r.waltz(v.t), "log", "append", "--log", v.log, "--partition", "0", "--kind", kind, fmt.Sprintf(`{"amount":%d}`, amount))
}

// apply applies the log with handlers for some kinds.
func (v till) apply(r *release, kinds ...string) error {
	program := r.application(v.t, "till")
	_, err := try(patient(v.t), program, append([]string{v.log, v.db}, kinds...)...)
	return err
}

func (v till) amounts() []string {
	return selectRows(v.t, v.db, "SELECT amount FROM payments ORDER BY amount")
}

// discardNext discards the transaction at which the view stops.
func (v till) discardNext(r *release, id int) {
	require.ErrorContains(v.t, v.apply(r, "paid"), fmt.Sprint("transaction ", id))
	run(v.t, r.waltz(v.t), "dead", "discard", "--db", v.db, "--log", v.log, "--partition", "0", "--id", fmt.Sprint(id), "--reason", "test")
}

// Each release obeys the skipped kinds and the discards that the other has stored.
func TestKindsAndDiscardsOfAView(t *testing.T) {
	eachDatabase(t, checkViewKinds, func(t *testing.T, old, now *release, newDB func() string) {
		v := newTill(t, old, newDB())
		v.pay(old, "paid", 1)
		v.pay(old, "tipped", 2)
		v.pay(old, "paid", -3)
		v.discardNext(old, 2)

		// The upgrade.
		require.ErrorContains(t, v.apply(now, "paid", "tipped"), "comes too late")
		v.pay(now, "paid", 4)
		v.pay(now, "rounded", 5)
		v.pay(now, "paid", -6)
		v.discardNext(now, 5)
		require.Equal(t, []string{"1", "4"}, v.amounts())
		kinds := selectRows(t, v.db, "SELECT * FROM waltz_view_kinds")

		// The rollback. A new handler makes the release write all kinds again.
		require.ErrorContains(t, v.apply(old, "paid", "rounded"), "comes too late")
		v.pay(old, "refunded", 7)
		require.NoError(t, v.apply(old, "paid", "refunded"))
		require.Subset(t, selectRows(t, v.db, "SELECT * FROM waltz_view_kinds"), kinds)
		run(t, old.waltz(t), "status", "--log", v.log, "--db", v.db)

		v.pay(now, "refunded", 8)
		require.NoError(t, v.apply(now, "paid", "refunded"))
		require.Equal(t, []string{"1", "4", "7", "8"}, v.amounts())
		require.Equal(t, []string{"discarded", "discarded"}, selectRows(t, v.db, "SELECT state FROM waltz_dead_letters"))
	})
}

// The release neither shows nor starts a version that the checkout has dropped.
func TestADroppedVersionAfterARollback(t *testing.T) {
	eachBaseline(t, checkViewKinds, func(t *testing.T, old, now *release) {
		v := newTill(t, old, newSQLite(t))
		v.pay(old, "paid", 1)
		require.NoError(t, v.apply(old, "paid"))

		run(t, now.waltz(t), "view", "drop", "till", "--version", "1", "--force", "--db", v.db)

		require.ErrorContains(t, v.apply(old, "paid"), "rebuild")
		require.NotContains(t, run(t, old.waltz(t), "dead", "list", "--db", v.db), "till")
		require.Equal(t, []string{"1"}, v.amounts())
	})
}
