package mysql

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestContextEndsWhileRowsAreClosed(t *testing.T) {
	t.Parallel()
	db, err := OpenDB(servers.MariaDB(t).NewDatabase(t))
	require.NoError(t, err)
	defer db.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	rows, err := db.QueryContext(ctx, "SELECT repeat('x', 100000) UNION ALL SELECT sleep(60)")
	require.NoError(t, err)
	require.NoError(t, rows.Err())
	cancel()
	_ = rows.Close()
	require.Zero(t, db.Stats().Idle, "the connection is cut, and not read to the end")
}
