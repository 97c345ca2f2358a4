package sinks

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func appendData(t *testing.T, c *waltz.Client, p waltz.Partition, all ...string) {
	t.Helper()
	for _, data := range all {
		_, err := c.Append(t.Context(), p, waltz.Transaction{Header: 1, Data: []byte(data)})
		require.NoError(t, err)
	}
}

// findings returns all that verify finds wrong.
func findings(t *testing.T, s *Sink, c *waltz.Client, bytesMax int) (wrong []string) {
	t.Helper()
	checks, err := s.source.verify(t.Context(), c, VerifyOptions{Progress: func(string) {}}, bytesMax)
	require.NoError(t, err)
	for _, check := range checks {
		require.Zero(t, check.SampleOf)
		wrong = append(wrong, check.Wrong...)
	}
	return wrong
}

// Verify finds each wrong row, also if the rows don't fit into memory. A sample says that it is one.
func TestVerifyChecksAllRows(t *testing.T) {
	folder := t.TempDir()
	w, c := newWorkbench(t, "sqlite://"+t.TempDir()+"/view.db"), waltztest.New(t, 2).Client()
	t.Setenv("TMPDIR", folder)
	ids := make([]string, 3000)
	for i := range ids {
		ids[i] = fmt.Sprint(i)
	}
	for p := range waltz.Partition(2) {
		appendData(t, c, p, `{"ids":[`+strings.Join(ids, ",")+`]}`)
	}
	s := w.sink(`
sink: many
source: { record: { ids: [int64] } }
views: [{ table: many, each: { id: d.ids }, key: { id: id }, count: n }]
`)
	catchUp(t, s, c)
	w.exec("UPDATE many__v1 SET n = 9 WHERE id = 7", "DELETE FROM many__v1 WHERE id = 2999", "INSERT INTO many__v1 VALUES (-1, 1)")
	for _, bytesMax := range []int{replayBytesMax, 100_000, 17_000} {
		require.ElementsMatch(t, []string{
			"row (id=7) has n=9 instead of 2",
			"row (id=2999) is missing",
			"row (id=-1) is surplus",
		}, findings(t, s, c, bytesMax), "%d bytes", bytesMax)
	}
	left, err := os.ReadDir(folder)
	require.NoError(t, err)
	require.Empty(t, left)

	checks, err := s.Verify(t.Context(), c, 500)
	require.NoError(t, err)
	require.Equal(t, 3000, checks[1].SampleOf)
	require.InDelta(t, 500, checks[1].Rows, 250)

	t.Setenv("TMPDIR", folder+"/missing")
	_, err = s.source.verify(t.Context(), c, VerifyOptions{Progress: func(string) {}}, 100_000)
	require.ErrorContains(t, err, "set TMPDIR")
}

// Right tables are right with all types and operations, in memory and in files.
func TestVerifyAcceptsRightTables(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		s, err := Load("testdata/everything.yaml", Options{DB: db})
		require.NoError(t, err)
		c := waltztest.New(t, 3).Client()
		log, _ := randomLog(t, s, rand.New(rand.NewPCG(3, 4)), 3, 200)
		for _, all := range log {
			for _, tx := range all {
				appendData(t, c, tx.Partition, string(tx.Data))
			}
		}
		catchUp(t, s, c)
		require.Empty(t, findings(t, s, c, replayBytesMax))
		require.Empty(t, findings(t, s, c, 20_000))
	})
}

// JSON is compared by value, and a sum of floats within its rounding.
func TestVerifyComparesByValue(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		w, c := newWorkbench(t, db), waltztest.New(t, 1).Client()
		s := w.sink(`
sink: docs
source: { record: { doc: json, x: float64 } }
views: [{ table: docs, key: { id: 1 }, set: { doc: d.doc }, add: { x: d.x }, accept: [SINK025] }]
`)
		const doc = `{"long name":1.50,"b":[1e2,null,"\u00e4"],"n":9007199254740993}`
		for _, xs := range [][]string{{"0.1"}, {"0.2", "0.3"}} {
			for _, x := range xs {
				appendData(t, c, 0, `{"doc":`+doc+`,"x":`+x+`}`)
			}
			catchUp(t, s, c)
		}
		for changed, wrong := range map[string]int{
			`doc = '{"n": 9007199254740993, "b": [100, null, "ä"], "long name": 1.5}', x = 0.6`:   0,
			`doc = '{"n": 9007199254740992, "b": [100, null, "ä"], "long name": 1.5}', x = 0.6`:   1,
			`doc = '{"n": 9007199254740993, "b": [null, 100, "ä"], "long name": 1.5}', x = 0.6`:   1,
			`doc = '{"n": 9007199254740993, "b": [100, null, "ä"], "long name": "1.5"}', x = 0.6`: 1,
			`doc = '{"n": 9007199254740993, "b": [100, null, "ä"]}', x = 0.600001`:                2,
		} {
			w.exec("UPDATE docs__v1 SET " + changed)
			require.Equal(t, wrong, strings.Count(strings.Join(findings(t, s, c, replayBytesMax), "\n"), " instead of "), changed)
		}
	})
}

// Changes are merged before they are written, so a sum may be too large in between. Verify accepts that.
func TestVerifyAcceptsASumThatWasTooLarge(t *testing.T) {
	w := newWorkbench(t, "sqlite://"+t.TempDir()+"/view.db")
	c := waltztest.New(t, 1).Client()
	s := w.sink(`
sink: sums
source: { record: { amounts: [int64] } }
views: [{ table: sums, each: { n: d.amounts }, key: { id: '"all"' }, add: { total: n, negated: -n }, count: changes }]
`)
	for _, data := range []string{`{"amounts":[9223372036854775805]}`, `{"amounts":[5,-6]}`} {
		appendData(t, c, 0, data)
		catchUp(t, s, c)
	}
	require.Equal(t, []string{"9223372036854775804"}, w.column("SELECT total FROM sums"))
	require.Empty(t, findings(t, s, c, replayBytesMax))

	w.exec("UPDATE sums__v1 SET total = total + 1")
	require.Len(t, findings(t, s, c, replayBytesMax), 1)
}

// Checks and derived views read the file's version, whichever one readers see.
func TestVerifyChecksTheVersionOfTheFile(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		w, c := newWorkbench(t, db), waltztest.New(t, 2).Client()
		appendNumbers(t, c, 2, 3)
		file := func(version int, sum, column string) *Sink {
			return w.sink(fmt.Sprintf(`
sink: signs
version: %d
source: { record: { n: int64 } }
views: [{ table: totals, key: { id: 1 }, add: { total: %s } }]
derived:
  - { view: debts, sql: "SELECT %s AS debt FROM totals WHERE total < 0 -- a comment" }
  - { view: large, sql: "WITH d AS (SELECT debt FROM debts) SELECT debt FROM d WHERE debt < -1" }
verify:
  - { name: table, sql: "SELECT total FROM totals WHERE total < 0;" }
  - { name: view, sql: "SELECT debt FROM large" }
  - { name: with, sql: "/* a * b */ -- c\n with recursive t AS (SELECT total AS n FROM totals) SELECT n FROM t WHERE n < 0" }
`, version, sum, column))
		}
		first, second := file(1, "d.n", "total"), file(2, "-d.n", "total")
		catchUp(t, first, c)
		catchUp(t, second, c)
		for range 2 {
			require.Empty(t, findings(t, first, c, replayBytesMax))
			require.Equal(t, []string{"total -5", "debt -5", "n -5"}, findings(t, second, c, replayBytesMax))
			require.NoError(t, second.Promote(t.Context()))
		}
		_, err := file(2, "-d.n", "typo").Verify(t.Context(), c, 0)
		require.ErrorContains(t, err, "derived view debts: ")
	})
}

// A delete has come too early to find the row of another partition, because partitions are applied
// independently. The log tells that it should have.
func TestVerifyFindsAChangeFromAnotherPartition(t *testing.T) {
	w, c := newWorkbench(t, "sqlite://"+t.TempDir()+"/view.db"), waltztest.New(t, 2).Client()
	s := w.sink(everyOperation)
	appendData(t, c, 1, `{"op":"erase","id":1}`)
	catchUp(t, s, c)
	appendData(t, c, 0, `{"op":"set","id":1}`, `{"op":"set","id":2}`)
	catchUp(t, s, c)
	require.Empty(t, findings(t, s, c, replayBytesMax), "this delete was before the row")

	appendData(t, c, 1, `{"op":"erase","id":2}`)
	w.exec("UPDATE users__v1 SET id = -id")
	catchUp(t, s, c)
	w.exec("UPDATE users__v1 SET id = -id")
	for _, bytesMax := range []int{replayBytesMax, 1} {
		require.Equal(t, []string{"row (id=2) is in partition 0, but transaction 1 of partition 1 is for it, too (SINK_PARTITION)"}, findings(t, s, c, bytesMax))
	}
}

// Others can write to an SQLite file while it is verified.
func TestVerifyTakesNoWriteLock(t *testing.T) {
	w, c := newWorkbench(t, "sqlite://"+t.TempDir()+"/view.db"), waltztest.New(t, 1).Client()
	appendNumbers(t, c, 1)
	s := counter(t, w.address, "earliest", 1, "")
	catchUp(t, s, c)
	checks, err := s.VerifyWith(t.Context(), c, VerifyOptions{Progress: func(string) { w.exec("UPDATE totals__v1 SET total = 5") }})
	require.NoError(t, err)
	require.Empty(t, checks[1].Wrong, "it reads the state of its beginning")
	require.Equal(t, "5", total(t, s))
}
