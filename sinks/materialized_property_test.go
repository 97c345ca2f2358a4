package sinks

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// seedVariable has one seed, or a range such as 100-199, to run in the place of the usual ones.
const seedVariable = "WALTZ_TEST_SEED"

// onSeeds runs a test with the first n seeds. A seed draws the same in each size of the tests.
func onSeeds(t *testing.T, n int, test func(t *testing.T, seed uint64)) {
	first, last := 0, n-1
	if given := os.Getenv(seedVariable); given != "" {
		ends := strings.Split(given, "-")
		var err error
		first, err = strconv.Atoi(ends[0])
		require.NoError(t, err)
		last, err = strconv.Atoi(ends[len(ends)-1])
		require.NoError(t, err)
	}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("to run it again: %s=%d go test ./sinks -run %s", seedVariable, seed, t.Name())
				}
			})
			test(t, uint64(seed))
		})
	}
}

func seeded(seed, stream uint64) *drawer { return &drawer{Rand: rand.New(rand.NewPCG(seed, stream))} }

// drawnTimes are those of the clock. They are on, between, before and after the days in the tables.
var drawnTimes = []time.Time{
	judgedStart,
	time.Date(2026, 1, 2, 23, 59, 59, 0, time.UTC),
	time.Date(2027, 12, 2, 0, 0, 0, 0, time.UTC),
	time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC),
}

// drawnViewsFile returns a sink file with n materialized views. Many drawn queries can't have rows, so each is
// tried on a sample first. The database is empty again afterwards.
func drawnViewsFile(t *testing.T, db string, seed uint64, n int) string {
	trial := &viewJudge{report: newReport(t, db), about: "while the queries are drawn"}
	sink, err := parseUnjudged("trial.yaml", strings.TrimSuffix(stockFile, "derived:\n"), db)
	require.NoError(t, err)
	var sample []string
	for _, tx := range newStockDrawer(seeded(seed, 2), 1).batch(60)[0] {
		sample = append(sample, string(tx.Data))
	}
	applyAll(t, sink, given(sample...), seeded(seed, 3).Rand)

	var drops []string
	queries := &queryDrawer{drawer: seeded(seed, 0), db: db}
	file := queries.file(n, func(v derivedView) bool {
		var rows []resultRow
		trial.inSnapshot(func(conn *sql.Conn) { rows = trial.read(conn, trial.at(conn, v.SQL, judgedStart)).rows })
		rows = slices.CompactFunc(rows, func(a, b resultRow) bool { return a.text == b.text })
		if len(rows) == 0 || len(rows) == 1 && !slices.ContainsFunc(rows[0].cells, func(c resultCell) bool { return c.number > 3 }) {
			return false // a single row needs a count or a sum of several
		}
		_, err := trial.pool.ExecContext(t.Context(), "CREATE VIEW "+v.View+" AS "+v.SQL)
		require.NoError(t, err, v.SQL)
		drops = slices.Insert(drops, 0, "DROP VIEW "+v.View)
		return true
	})
	trial.exec(drops...)
	require.NoError(t, sink.DropAll(t.Context()))
	return file
}

// judgeDrawnChanges compares the views of a file after each of 20 batches, and after some ticks.
//
// Odd seeds have four partitions. Of each four seeds, the first two may mark views as broken. The
// middle two start with one view, and add the others while the batches run.
func judgeDrawnChanges(t *testing.T, db, file string, seed uint64) *judgedSink {
	changes := newStockDrawer(seeded(seed, 1), 1+3*int(seed%2))
	changes.long = seeded(seed, 4).noise()
	if strings.HasPrefix(db, "mysql") { // it sorts only by the first 1,024 bytes
		changes.long = changes.long[:255]
	}
	if seed%4 >= 2 {
		file = failingWithItsViews(file)
	}
	first := file
	if seed%4 == 1 || seed%4 == 2 {
		first = untilFirstMaterialized.FindString(file)
	}
	s := startJudged(t, db, first, changes.partitions)
	applyUntil := func(last int) {
		for s.batches < last {
			switch s.batches {
			case 1, 17:
				s.apply(changes.batch(40)...)
			case 11:
				s.apply(changes.emptying(stockTables[changes.IntN(3)])...)
			case 15:
				s.apply(changes.emptying(stockTables[:3]...)...)
			default:
				s.apply(changes.batch(oneOf(changes.drawer, 1, 1, 1, 3, 8, 20))...)
			}
		}
	}
	applyUntil(2)
	if first != file {
		s.edit(file, func() { applyUntil(min(s.batches+1, 9)) })
	}
	for i, last := range []int{9, 10, 13, 18} {
		applyUntil(last)
		if s.clock != "" {
			s.tickTo(drawnTimes[(i+1)%len(drawnTimes)])
		}
	}
	applyUntil(20)
	return s
}

var untilFirstMaterialized = regexp.MustCompile(`(?s)^.*?materialized: true\n[^\n]*\n[^\n]*\n`)

// Queries and changes are drawn at random. After each batch, each view has the rows that the database
// itself finds for its SELECT.
func TestMaterializedViewsAreTheirSelects(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	var views, lively atomic.Int64
	onSeeds(t, testrun.Size(2, 4, 300), func(t *testing.T, seed uint64) {
		onDatabases(t, func(t *testing.T, db string) {
			s := judgeDrawnChanges(t, db, drawnViewsFile(t, db, seed, 6), seed)
			s.allVerified()
			for _, v := range s.views {
				if views.Add(1); s.lively(v.View) {
					lively.Add(1)
				}
			}
		})
	})
	t.Logf("%d of %d views had rows that changed", lively.Load(), views.Load())
	if views.Load() >= 48 { // one seed alone may be dull
		require.Greater(t, 4*lively.Load(), 3*views.Load(), "too many views are empty or constant to prove anything")
	}
}
