package mysql

import (
	"context"
	"io"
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

// The server ends a connection that is idle for longer than wait_timeout.
func TestClosingAnEndedConnectionIsNoError(t *testing.T) {
	t.Parallel()
	db, err := OpenDB(servers.MariaDB(t).NewDatabase(t))
	require.NoError(t, err)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	_, err = conn.ExecContext(t.Context(), "SET SESSION wait_timeout = 1")
	require.NoError(t, err)
	require.NoError(t, conn.Raw(func(raw any) error {
		network := raw.(*link).net
		_, _ = io.Copy(io.Discard, network) // until the server has ended it
		return network.Close()
	}))
	require.NoError(t, conn.Close())
	require.NoError(t, db.Close())
}
