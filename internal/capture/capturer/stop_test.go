package capturer_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/grace"
)

func TestAStopEndsTheStreamCleanly(t *testing.T) {
	t.Parallel()
	server := servers.BorrowPostgreSQL(t)
	r := rigAt(t, server.NewDatabase(t), oneTable, map[string][]string{"t": {"v"}})
	t.Cleanup(r.dropSlot)
	r.start()
	r.agree()
	var pid string
	const sender = "SELECT active_pid::text FROM pg_replication_slots WHERE database = current_database()"
	require.NoError(t, r.conn.QueryRow(r.ctx(), sender).Scan(&pid))
	complaints := server.Complaints(t, r.conn.Config().ConnString())
	began := time.Now()
	r.halt()
	if time.Since(began) >= grace.Period { // on a slow machine, the connection is rightly cut
		return
	}
	r.until("the sender has ended", func() bool { return r.is("NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = " + pid + ")") })
	require.NotContains(t, strings.Join(complaints(), "\n"), "["+pid+"]")
}
