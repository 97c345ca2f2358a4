package postgres

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/waltz"
)

// A batch that takes longer than the server allows is done in smaller ones, by each of the
// server's limits.
func TestBatchBeyondATimeout(t *testing.T) {
	const each = 20 * time.Millisecond // 20 of them take twice as long as is allowed
	for setting, slow := range map[string]func(context.Context, *Tx, time.Duration) error{
		"statement_timeout": func(ctx context.Context, tx *Tx, d time.Duration) error {
			_, err := tx.Exec(ctx, "SELECT pg_sleep($1)", d.Seconds())
			return err
		},
		"idle_in_transaction_session_timeout": func(ctx context.Context, tx *Tx, d time.Duration) error {
			_, err := tx.Exec(ctx, "SELECT 1")
			<-time.After(d) // the handler computes something
			return err
		},
	} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			address := migrated(t) + "&" + setting + "=200"
			h := newHits(t, address)
			log := appliertest.NewLog("slow", 1)
			log.Hold(true)
			appendHits(log, 0, 20)
			view := runView(t, log, address, quick(), applier.OnBatch(killtest.HitKind, func(ctx context.Context, tx *Tx, rs []waltz.Record[killtest.Hit]) error {
				if err := slow(ctx, tx, time.Duration(len(rs))*each); err != nil {
					return err
				}
				for _, r := range rs {
					if err := kills.ApplyHit(ctx, tx, r); err != nil {
						return err
					}
				}
				return nil
			}))
			log.Hold(false)
			reach(t, view, log)
			h.exact(1)
			status := view.Status()[0]
			require.Positive(t, status.SizeMax)
			require.NotEmpty(t, status.SizeFault.Code)
		})
	}
}
