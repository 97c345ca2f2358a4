package postgres

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/waltz"
)

// appendHits appends n transactions to each partition.
func appendHits(log *appliertest.Log, from, n int) {
	for i := from; i < from+n; i++ {
		for p := range log.Partitions() {
			killtest.AppendHits(log, waltz.Partition(p), i, i+1)
		}
	}
}

// hits reads the tables from outside.
type hits struct {
	*testing.T
	db *sql.DB
}

func newHits(t *testing.T, address string) *hits {
	t.Helper()
	db, err := OpenDB(address)
	require.NoError(t, err)
	db.SetMaxIdleConns(0) // so that no connection is left from before a kill of the server
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	killtest.HitTables(t, db)
	return &hits{t, db}
}

func (h *hits) count(query string) (n int64) {
	h.Helper()
	require.NoError(h, h.db.QueryRowContext(h.Context(), query).Scan(&n))
	return n
}

func (h *hits) exact(partitions int) {
	h.Helper()
	killtest.ExactHits(h.T, h.db, partitions)
}

// runView runs a view until the test's end.
func runView(t *testing.T, log applier.Log, address string, o applier.Options, handlers ...Handler) *View {
	t.Helper()
	o.SeededTables = append(o.SeededTables, "sums")
	view, err := OpenLog(t.Context(), log, address, o, handlers...)
	require.NoError(t, err)
	start(t, view)
	return view
}

// start runs a view until the test ends.
func start(t *testing.T, view *View) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := view.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
		require.NoError(t, view.Close())
	})
}
