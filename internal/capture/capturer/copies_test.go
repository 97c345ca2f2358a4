package capturer_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
)

const many = "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT g, g FROM generate_series(1, 5000) g; ANALYZE t;"

// startSlowCopy starts a capturer that copies one row at a time, and waits until the log has its cursor.
func (r *rig) startSlowCopy() {
	r.Helper()
	r.options.ChunkBytes = 1
	r.start()
	r.options.ChunkBytes = 0
	r.until("the copy has begun", func() bool { return r.mirror("t").table.Copy.Rows > 0 })
}

func TestACopyResumes(t *testing.T) {
	t.Parallel()
	r := newRig(t, many, map[string][]string{"t": {"v"}})
	r.startSlowCopy()
	status := r.capturer.Status()
	require.Equal(t, capturer.Copying, status.State)
	require.EqualValues(t, 5000, status.Copies[0].Estimate)
	r.halt()
	require.NoError(t, r.read(r.ctx()))
	begun := r.mirror("t").table.Copy
	require.LessOrEqual(t, r.capturer.Needed(), max(begun.After, 0))

	r.exec("UPDATE t SET v = 0 WHERE id IN (1, 5000); DELETE FROM t WHERE id = 4000; INSERT INTO t VALUES (0, 0), (5001, 0)")
	r.start()
	r.agree()
	status = r.capturer.Status()
	require.Zero(t, status.CopiesStarted)
	require.LessOrEqual(t, status.CopiedRows, 5000-begun.Rows)
	require.EqualValues(t, 5000, r.mirror("t").table.Copy.Rows)
}

func TestAFurtherColumnAndARequestKeepTheID(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"v"}})
	r.start()
	r.agree()
	first := r.mirror("t").table
	r.halt()
	r.exec("UPDATE t SET v = 1") // without the column
	r.exec("ALTER TABLE t ADD x int DEFAULT 7")
	r.columns["t"] = []string{"v", "x"}
	r.start()
	r.agree()
	require.True(t, r.manifest.Continues(first.ID, first.Copy.Number, []int{1, 2}))
	require.False(t, r.manifest.Continues(first.ID, first.Copy.Number, []int{1, 4}))
	require.EqualValues(t, 2, r.capturer.Status().Changes)

	second := r.mirror("t").filledBy
	r.halt()
	asked := r.ask(capture.Request{Sink: "reports", Reason: "a rebuild", Tables: []capture.TableName{first.TableName}})
	r.start()
	r.until("the request is answered", func() bool { return r.manifest.Answered >= asked })
	require.Greater(t, r.mirror("t").filledBy, second)
	r.agree()
	require.True(t, r.manifest.Continues(first.ID, second, []int{1, 2, 4}))
}

// The source never sends what a transaction wrote before the table was published.
func TestACopyWaitsForEarlierWriters(t *testing.T) {
	t.Parallel()
	r := newRig(t, two+"CREATE TABLE last (id int PRIMARY KEY)", map[string][]string{"other": nil})
	r.start()
	r.agree()
	r.halt()
	writer := r.connect()
	r.execOn(writer, "BEGIN; UPDATE t SET v = 0")
	r.columns = map[string][]string{"other": nil, "t": {"v"}, "last": nil}
	r.start()
	r.until("another copy is ready", func() bool { return r.mirror("last") != nil && r.mirror("last").exact })
	r.exec("INSERT INTO other VALUES (2)")
	r.until("the stream continues", func() bool { return len(r.mirror("other").rows) == 2 })
	r.execOn(writer, "COMMIT")
	r.agree()
}

func TestALockedTableDoesNotStopTheStream(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"v"}, "other": nil})
	r.start()
	r.agree()
	locker := r.connect()
	r.execOn(locker, "BEGIN; LOCK t")
	r.ask(capture.Request{Tables: []capture.TableName{r.mirror("t").table.TableName}})
	r.until("the copy has begun", func() bool { return !r.exact() })
	r.exec("INSERT INTO other VALUES (2)")
	r.until("the stream continues", func() bool { return len(r.mirror("other").rows) == 2 })
	r.execOn(locker, "COMMIT")
	r.agree()
}

func TestRowsThatGrowWiderDuringACopy(t *testing.T) {
	t.Parallel()
	r := newRig(t, "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t SELECT g, repeat('x', g / 65 * 2000) FROM generate_series(1, 100) g",
		map[string][]string{"t": {"v"}})
	r.options.ChunkBytes = 10_000
	r.start()
	r.agree()
	require.Equal(t, 100, r.ops[capture.Copied])
}
