//go:build compat

package compat

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/statustest"
)

// 0.8.0 knows no verdicts. It must tolerate them, and must not remove them with its old heartbeats.
func TestAVerdictAfterARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, eighthRelease), find(t, checkout)
	onDatabases(t, func(t *testing.T, newDB func() string) {
		b := newBank(t, old, embeddedLog(t), newDB())
		execute(t, b.db, "UPDATE account SET transactions = transactions + 1")
		_, err := try(patient(t), now.ledger(t), "check", "--record", "--log", b.log, "--db", b.db)
		require.ErrorContains(t, err, "check failed")
		execute(t, b.db, "UPDATE account SET transactions = transactions - 1")
		execute(t, b.db, "UPDATE waltz_heartbeats SET beat_at = 1")

		serving := start(t, old.ledger(t), "serve", "--log", b.log, "--db", b.db, "--listen", "127.0.0.1:0")
		serving.until(t, func(context.Context) error {
			if len(selectRows(t, b.db, "SELECT id FROM waltz_heartbeats WHERE kind = 'view' AND beat_at > 1")) == 0 {
				return errors.New("it has not reported")
			}
			return nil
		})
		serving.stop(t)
		b.goesOn(old, records(t, now, b.log))

		require.Contains(t, statustest.Inspect(t, b.db), "bad: A verification has found differences")
		run(t, now.ledger(t), "check", "--record", "--log", b.log, "--db", b.db)
		require.NotContains(t, statustest.Inspect(t, b.db), "A verification")
	})
}
