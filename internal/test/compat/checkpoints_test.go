//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/statustest"
)

// The checkout stores checkpoints beyond a skipped transaction with locks, which 0.8.0 never does. A gateway of 0.8.0
// must not continue its search from there, or it would miss that transaction.
func TestACheckpointWithSkippedKindsAfterARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, eighthRelease), find(t, checkout)
	onDatabases(t, func(t *testing.T, newDB func() string) {
		db := newDB()
		_, log := startLog(t, old, t.TempDir())
		v := till{t: t, log: log}
		file := filepath.Join(t.TempDir(), "payments.yaml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, paymentsSink, log, db), 0o600))
		requireNoDecision := func(r *release) {
			t.Helper()
			address, _ := startGateway(t, r, log, "--sink", file, "--report", "all")
			c := newCaller(t, "http://"+address)
			c.send("200 GET /v1/reports/payments/amounts")
			refusal := c.send("409 GET /v1/reports/payments/amounts?where.amount=1&for=decision")
			require.Contains(t, refusal.body, "transaction 0:1 of that kind takes locks")
		}

		v.pay(old, "paid", 1)
		run(t, old.waltz(t), "log", "append", "--log", log, "--partition", "0", "--kind", "refunded", "--write", "account:1", "{}")
		v.pay(old, "paid", 2)
		run(t, old.waltz(t), "sink", "rebuild", file)

		// The upgrade. A sink stores its first checkpoints when it starts.
		sink := start(t, now.waltz(t), "sink", "run", file)
		checkpoint := awaitCheckpoint(t, sink, db)
		sink.stop(t)
		require.Contains(t, checkpoint, `"skipped":[{"kind":"refunded"`)
		require.Contains(t, checkpoint, `"version":1`)

		// The rollback.
		requireNoDecision(old)
		v.pay(old, "paid", 3)
		sink = start(t, old.waltz(t), "sink", "run", file)
		awaitRows(t, sink, db, "SELECT amount, times FROM amounts", "1|1", "2|1", "3|1")
		sink.stop(t)

		// Without the sink's file, the status has only the checkpoint.
		require.Contains(t, statustest.Inspect(t, db), "refunded")
		requireNoDecision(now)
	})
}

// awaitCheckpoint returns the first checkpoint of the sink payments, as JSON.
func awaitCheckpoint(t *testing.T, sink *daemon, db string) (checkpoint string) {
	t.Helper()
	query := "SELECT state FROM " + viewstate.CheckpointsTable("payments")

	sink.until(t, func(ctx context.Context) error {
		if err := sqldb.Exec(ctx, db, query); err != nil { // the table may not exist yet
			return err
		}
		checkpoint = strings.Join(selectRows(t, db, query), "")
		if checkpoint == "" {
			return errors.New("the sink has stored no checkpoint")
		}
		return nil
	})
	return checkpoint
}
