package mysql

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/waltz"
)

// A batch that takes longer than the server allows is done in smaller ones. MariaDB only
// cuts the connection when an SQL transaction is silent for too long.
func TestBatchBeyondATimeout(t *testing.T) {
	t.Parallel()
	url := servers.MariaDB(t).NewDatabase(t) + "?idle_timeout=1"
	db := migrated(t, url)
	killtest.HitTables(t, db)
	const n = 16
	log := killtest.HitLog(1, n)
	view := run(t, log, url, applier.Options{}, applier.OnBatch(killtest.HitKind, func(ctx context.Context, tx *Tx, rs []waltz.Record[killtest.Hit]) error {
		<-time.After(time.Duration(len(rs)) * 100 * time.Millisecond) // the handler computes something
		for _, r := range rs {
			if err := kills.ApplyHit(ctx, tx, r); err != nil {
				return err
			}
		}
		return nil
	}))
	view.wait(0, n-1)
	killtest.ExactHits(t, db, 1)
	require.Positive(t, view.Status()[0].SizeMax)
	require.NotEmpty(t, view.Status()[0].SizeFault.Code)
}
