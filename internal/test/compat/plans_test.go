//go:build compat

package compat

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// teaViews has a materialized view for each way in which a view is kept. No SELECT has ties.
var teaViews = map[string]string{
	"large":    "SELECT id, pieces * 2 AS doubled FROM sale WHERE pieces > 2",
	"revenue":  "SELECT p.kind, count(*) AS n, sum(s.pieces * s.price) AS total FROM sale s JOIN product p ON p.id = s.product_id GROUP BY p.kind",
	"extremes": "SELECT product_id, min(pieces) AS fewest, max(pieces) AS most, count(DISTINCT pieces) AS sizes FROM sale GROUP BY product_id",
	"pairs":    "SELECT p.id AS product_id, s.id AS sale_id FROM product p LEFT JOIN sale s ON s.product_id = p.id",
	"kinds":    "SELECT DISTINCT kind FROM product",
	"unsold":   "SELECT p.id FROM product p WHERE NOT EXISTS (SELECT 1 FROM sale s WHERE s.product_id = p.id)",
	"running":  "SELECT id, sum(pieces) OVER (PARTITION BY product_id ORDER BY id) AS so_far FROM sale",
	"latest":   "SELECT product_id, id FROM (SELECT product_id, id, row_number() OVER (PARTITION BY product_id ORDER BY id DESC) AS n FROM sale) r WHERE n <= 1",
	"best":     "SELECT id, pieces FROM sale ORDER BY pieces DESC, id LIMIT 2",
}

func putProduct(id int, kind string) string {
	return fmt.Sprintf(`{"table":"product","op":"update","after":{"id":%d,"kind":%q}}`, id, kind)
}

func putSale(id, product, pieces int) string {
	const change = `{"table":"sale","op":"update","after":{"id":%d,"product_id":%d,"pieces":%d,"price":4.25,"day":"%d-01-01"}}`
	return fmt.Sprintf(change, id, product, pieces, 2001+pieces%2*1000)
}

func deleteSale(id int) string {
	return fmt.Sprintf(`{"table":"sale","op":"delete","before":{"id":%d}}`, id)
}

// teaBatches are changes of rows. Each batch changes the result of every view. It also removes rows
// of earlier batches, which only works if their steps are intact.
var teaBatches = [][]string{
	{
		putProduct(1, "green"), putProduct(2, "black"), putProduct(3, "green"), putProduct(4, "white"),
		putSale(1, 1, 2), putSale(2, 1, 9), putSale(3, 2, 1), putSale(4, 3, 5), putSale(5, 1, 2),
	},
	{putProduct(3, "oolong"), deleteSale(3), putSale(6, 1, 7), putSale(7, 3, 3)},
	{putProduct(4, "green"), deleteSale(2), deleteSale(1), putSale(8, 4, 4), putSale(7, 1, 1)},
	{putProduct(2, "red"), deleteSale(4), deleteSale(6), putSale(9, 2, 6)},
}

// teaShop is a log of teaBatches and a sink of it.
type teaShop struct {
	t           *testing.T
	log, db     string
	plain, kept string              // sink files without and with the views
	results     map[string][]string // of the views, when they were last checked
}

func newTeaShop(t *testing.T, old *release, db string) *teaShop {
	_, log := startLog(t, old, t.TempDir())
	dir := t.TempDir()
	s := &teaShop{t: t, log: log, db: db, plain: dir + "/plain.yaml", kept: dir + "/kept.yaml", results: map[string][]string{}}
	file := fmt.Appendf(nil, `
sink: tea
source: { log: %q, changes: true }
target: %q
views:
  - { table: product, mirror: true, key: [id], columns: { id: int64, kind: text(20) } }
  - { table: sale, mirror: true, key: [id], columns: { id: int64, product_id: int64, pieces: int64, price: "decimal(10,2)", day: date } }
`, log, db)
	require.NoError(t, os.WriteFile(s.plain, file, 0o600))
	file = append(file, "derived:\n"...)
	for _, name := range slices.Sorted(maps.Keys(teaViews)) {
		file = fmt.Appendf(file, "  - { view: %s, materialized: true, sql: %q }\n", name, teaViews[name])
	}
	require.NoError(t, os.WriteFile(s.kept, file, 0o600))
	return s
}

// appendBatch appends one of teaBatches to partition 0.
func (s *teaShop) appendBatch(r *release, batch int) {
	s.appendChanges(r, teaBatches[batch]...)
}

func (s *teaShop) appendChanges(r *release, changes ...string) {
	file := filepath.Join(s.t.TempDir(), "changes.jsonl")
	require.NoError(s.t, os.WriteFile(file, []byte(strings.Join(changes, "\n")), 0o600))
	run(s.t, r.waltz(s.t), "log", "import", "--log", s.log, "--partition", "0", file)
}

// requireRightViews checks that each view has changed, and has the rows of its SELECT.
func (s *teaShop) requireRightViews() {
	s.t.Helper()
	for name, query := range teaViews {
		want := selectRows(s.t, s.db, query)
		require.NotEmpty(s.t, want, name)
		require.NotEqual(s.t, s.results[name], want, "the batch must change view %s", name)
		require.Equal(s.t, want, selectRows(s.t, s.db, "SELECT * FROM "+name), name)
		s.results[name] = want
	}
}

// The checkout continues the materialized views that a release has filled and kept.
func TestMaterializedViews(t *testing.T) {
	eachDatabase(t, checkMaterializedViews, func(t *testing.T, old, now *release, newDB func() string) {
		s := newTeaShop(t, old, newDB())
		for batch, r := range []*release{old, old, now, now} {
			s.appendBatch(r, batch)
			run(t, r.waltz(t), "sink", "rebuild", s.kept)
			s.requireRightViews()
		}
		run(t, now.waltz(t), "sink", "verify", s.kept)
		require.Equal(t, []string{"green|3|29.75", "red|1|25.5"}, s.results["revenue"])
	})
}

// The checkout runs the plan that a release has stored. Its own file has no materialized views here,
// so it can't replace that plan with one of its own.
func TestStoredPlan(t *testing.T) {
	eachDatabase(t, checkMaterializedViews, func(t *testing.T, old, now *release, newDB func() string) {
		s := newTeaShop(t, old, newDB())
		s.appendBatch(old, 0)
		run(t, old.waltz(t), "sink", "rebuild", s.plain)
		sink := start(t, now.waltz(t), "sink", "run", s.plain)
		sink.says(t, "state=applying", partitions)
		run(t, old.waltz(t), "sink", "rebuild", s.kept)
		s.requireRightViews()

		s.appendBatch(now, 1)
		awaitRows(t, sink, s.db, "SELECT max(id) FROM sale", "7")
		s.requireRightViews()
		s.appendBatch(now, 2)
		awaitRows(t, sink, s.db, "SELECT product_id FROM sale WHERE id = 7", "1")
		s.requireRightViews()
		sink.stop(t)
	})
}

// laterViews returns views that the third release refuses.
func laterViews(db string) map[string]string {
	views := map[string]string{
		"past":     "SELECT product_id, count(*) AS n FROM sale WHERE day < CURRENT_DATE GROUP BY product_id",
		"leftover": "SELECT id FROM product EXCEPT SELECT product_id FROM sale",
		"named":    "SELECT s.id, s.pieces, (SELECT p.kind FROM product p WHERE p.id = s.product_id) AS kind FROM sale s",
	}
	if strings.HasPrefix(db, "postgres") {
		views["matched"] = "SELECT p.kind, s.id FROM product p FULL JOIN sale s ON s.product_id = p.id"
		views["rolled"] = "SELECT product_id, sum(pieces) AS n FROM sale GROUP BY ROLLUP (product_id)"
	}
	return views
}

const markBroken = "errors: { views: mark_broken }\n"

// laterFile returns a sink file with teaViews and laterViews, which ends with some more lines.
func (s *teaShop) laterFile(more string) string {
	file, err := os.ReadFile(s.kept)
	require.NoError(s.t, err)
	views := laterViews(s.db)
	for _, name := range slices.Sorted(maps.Keys(views)) {
		file = fmt.Appendf(file, "  - { view: %s, materialized: true, sql: %q }\n", name, views[name])
	}
	path := filepath.Join(s.t.TempDir(), "later.yaml")
	require.NoError(s.t, os.WriteFile(path, append(file, more...), 0o600))
	return path
}

func (s *teaShop) requireRightLaterViews() {
	s.t.Helper()
	for name, query := range laterViews(s.db) {
		require.Equal(s.t, selectRows(s.t, s.db, query), selectRows(s.t, s.db, "SELECT * FROM "+name), name)
	}
}

// A release stores a plan of format 2, with a clock and a broken view. The checkout keeps the other
// views, and repairs that one when its data is corrected.
func TestBrokenView(t *testing.T) {
	eachDatabase(t, checkBrokenViews, func(t *testing.T, old, now *release, newDB func() string) {
		s := newTeaShop(t, old, newDB())
		file := s.laterFile("  - { view: magnitudes, materialized: true, sql: SELECT sum(abs(id)) AS n FROM product }\n" + markBroken)
		s.appendChanges(old, putProduct(math.MinInt64, "green")) // its magnitude overflows
		for batch, r := range []*release{old, now} {
			s.appendBatch(r, batch)
			_, err := try(patient(t), r.waltz(t), "sink", "rebuild", file)
			require.ErrorContains(t, err, "magnitudes")
			s.requireRightViews()
			s.requireRightLaterViews()
		}
		s.appendChanges(now, fmt.Sprintf(`{"table":"product","op":"delete","before":{"id":%d}}`, math.MinInt64))
		run(t, now.waltz(t), "sink", "rebuild", file)
		require.Equal(t, []string{"10"}, selectRows(t, s.db, "SELECT n FROM magnitudes"))
		run(t, now.waltz(t), "sink", "verify", file)
	})
}

// sellDuring appends sales until do has returned, and returns the ID of the last one.
func (s *teaShop) sellDuring(do func()) (last int) {
	client, err := waltz.Dial(patient(s.t), s.log, waltz.Options{})
	require.NoError(s.t, err)
	defer client.Close()
	selling, stop := context.WithCancel(s.t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ticker := time.NewTicker(100 * time.Millisecond)
		defer ticker.Stop()
		var err error
		for id := 100; err == nil && selling.Err() == nil; id++ {
			for _, change := range []string{putSale(id-1, 1, id), deleteSale(id - 3), putSale(id, 3, 1)} {
				if err == nil {
					_, err = client.Append(s.t.Context(), 0, waltz.Transaction{Data: []byte(change)})
				}
			}
			last = id
			<-ticker.C
		}
		ended <- err
	}()
	do()
	stop()
	require.NoError(s.t, <-ended)
	return last
}

// An instance of the third release logs the changes for the checkout's online fill, and then keeps
// views that it can't compile. It stops at a plan in which views can be broken.
func TestReleaseKeepsLaterViewsOrStops(t *testing.T) {
	t.Parallel()
	old, now := find(t, thirdRelease), find(t, checkout)
	onDatabases(t, func(t *testing.T, newDB func() string) {
		s := newTeaShop(t, old, newDB())
		s.appendBatch(old, 0)
		sink := start(t, old.waltz(t), "sink", "run", s.kept)
		sink.says(t, "state=applying", partitions)

		later := s.laterFile("")
		program := now.waltz(t)
		last := s.sellDuring(func() { run(t, program, "sink", "rebuild", later) })
		s.appendBatch(old, 1)
		awaitRows(t, sink, s.db, fmt.Sprint("SELECT count(*) FROM sale WHERE id = 7 OR id = ", last), "2")
		s.requireRightViews()
		s.requireRightLaterViews()

		run(t, program, "sink", "rebuild", s.laterFile(markBroken))
		s.appendBatch(old, 2)
		require.Eventually(t, func() bool { return sink.said("SINK062") > 0 }, time.Minute, 20*time.Millisecond)
		_, err := try(patient(t), old.waltz(t), "sink", "rebuild", s.kept)
		require.ErrorContains(t, err, "SINK062")
		require.Empty(t, selectRows(t, s.db, "SELECT id FROM sale WHERE id = 8"))
	})
}
