package mysql

import (
	"context"
	"database/sql/driver"
	"io"
	"net"
	"net/http"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
)

func TestFailedQueriesOfContexts(t *testing.T) {
	lost := func(ctx context.Context, s *Snapshot) error {
		require.NoError(t, s.h.Wait())
		s.c.link.interrupt()
		return s.QueryRowContext(ctx, "SELECT pieces FROM shelves").Scan(new(int))
	}

	// Here database/sql closes the rows, and the driver has no error.
	betweenRows := func(_ context.Context, s *Snapshot) error {
		ctx, expire := testrun.Expiring(t)
		rows, err := s.QueryContext(ctx, "SELECT pieces FROM shelves")
		require.NoError(t, err)
		defer rows.Close()
		require.True(t, rows.Next())
		expire()
		for rows.Err() == nil {
			runtime.Gosched()
		}
		return rows.Err()
	}

	kills.FailedQueries(t, map[string]killtest.FailedQuery[*Snapshot]{
		"lost connection":       {Make: lost, Status: http.StatusServiceUnavailable},
		"deadline between rows": {Make: betweenRows, Status: http.StatusServiceUnavailable},
	})
}

// The end of a context cuts the connection, but nothing is wrong with the network.
func TestADeadlineIsNoInvalidConnection(t *testing.T) {
	s := newTable(t)
	for name, query := range map[string]func(context.Context, *Snapshot) error{
		"reader": func(ctx context.Context, v *Snapshot) error {
			return v.QueryRowContext(ctx, "SELECT 1").Scan(new(int))
		},
		"package": func(ctx context.Context, v *Snapshot) error {
			return v.c.queryRow(ctx, "SELECT 1", nil, new(int))
		},
	} {
		ctx, expire := testrun.Expiring(t)

		err := s.d.Snapshot(ctx, s.r.Ref, "", func(ctx context.Context, v *Snapshot, _ txcontext.State) error {
			v.c.link.driverConn = expiring{v.c.link.driverConn, v.c.link.net, expire}
			return query(ctx, v)
		})

		require.ErrorIs(t, err, context.DeadlineExceeded, name)
		require.Equal(t, "context deadline exceeded", err.Error(), name)
	}
}

// expiring is a connection whose deadline passes as a query begins.
type expiring struct {
	driverConn
	net    net.Conn
	expire func()
}

func (c expiring) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	c.expire()
	_, _ = io.Copy(io.Discard, c.net) // until the connection is cut
	return c.driverConn.QueryContext(ctx, query, args)
}
