package capturer_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// pair is a bank with a standby, whose clients and capturer are running. It also has the idle table t.
type pair struct {
	*rig
	primary, standby *dbtest.Server
	work             func() // waits for some transactions
	stopClients      func()
	journalID        int64 // before the failover
	synced           bool  // the standby has the slot
}

// newPair gives the standby a copy of the slot, if that is wanted and its version can keep one.
func newPair(t *testing.T, wantSlot bool) *pair {
	t.Helper()
	p := &pair{primary: dbtest.PostgreSQL(t)}
	p.standby = p.primary.Standby(t)
	columns := bankColumns()
	columns["t"] = []string{"v"}
	p.rig = rigAt(t, p.primary.FailoverURL(p.standby, "postgres"), two+bank, columns)
	p.options.Heartbeat = 10 * time.Millisecond
	p.check = p.audit
	p.start()
	p.catchUp()
	p.journalID = p.id(journal)
	if p.synced = wantSlot && p.primary.Major(t) >= 17; p.synced {
		require.NoError(t, p.standby.SyncSlots(p.primary))
	}
	done, stop := p.clients(p.url, 1)
	p.work = func() { p.pass(done, 30) }
	p.stopClients = stop
	p.work()
	return p
}

// killPrimary kills the primary when the standby has all that the log has, and starts another capturer.
func (p *pair) killPrimary() {
	p.Helper()
	p.halt()
	p.work()
	require.NoError(p, p.standby.CatchUp(p.primary))
	require.NoError(p, p.primary.Kill())
	p.start()
	require.Equal(p, capturer.Retrying, p.capturer.Status().State)
}

// promote promotes the standby, and requires that the log comes to agree with it.
func (p *pair) promote() {
	p.Helper()
	require.NoError(p, p.standby.Promote())
	p.conn = p.connect()
	p.work()
	p.stopClients()
	p.until("the capturer has the new primary", func() bool { return p.manifest.Position.Timeline == 2 })
	p.agreeDurably()
}

func (p *pair) reason(table string) string { return p.mirror(table).table.Copy.Reason }

func TestAFailoverWithoutTheSlotCopiesAgain(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := newPair(t, false)
	p.killPrimary()
	p.promote()
	require.Greater(t, p.id(journal), p.journalID)
	require.Contains(t, p.reason(journal), "slot is gone")
}

func TestAFailoverThatLosesCommitsCopiesAgain(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := newPair(t, true)
	require.NoError(t, p.standby.Stop())
	p.work()
	p.catchUp()
	require.NoError(t, p.primary.Kill())
	require.NoError(t, p.standby.Start())
	p.promote()
	require.Greater(t, p.id(journal), p.journalID)
	require.Contains(t, p.reason(journal), "lost changes")
}

// The old primary still answers, so no timeout ends the session.
func TestTheCapturerLeavesAPrimaryThatStaysWritable(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	both := dbtest.PostgreSQLPair(t)
	r := rigAt(t, both.URL("postgres"), two, map[string][]string{"t": {"v"}})
	r.start()
	r.catchUp()
	both.LeaveWritable(t, func() {})
	r.conn = r.connect()
	r.until("the capturer has the new primary", func() bool { return r.manifest.Position.Timeline == 2 })
	r.agree()
}

// With a synchronized slot, only an unfinished copy begins again. Without one, all do.
func TestAFailoverDuringACopy(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := newPair(t, true)
	before := p.mirror("t").table
	p.execOn(p.connect(), "BEGIN; LOCK t")
	p.ask(capture.Request{Tables: []capture.TableName{before.TableName}})
	p.until("the copy has begun", func() bool { return !p.exact() })
	p.killPrimary()
	p.promote()
	require.Greater(t, p.id("t"), before.ID)
	require.Equal(t, p.synced, p.id(journal) == p.journalID)
	if p.synced {
		require.Contains(t, p.reason("t"), "failed over during a copy")
	}
}
