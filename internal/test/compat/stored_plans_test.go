package compat

import (
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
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

// teaBatches are changes of rows. Later batches remove rows of earlier ones, which only works if the stored steps of
// the views are intact.
var teaBatches = [][]string{
	{
		putProduct(1, "green"), putProduct(2, "black"), putProduct(3, "green"), putProduct(4, "white"),
		putSale(1, 1, 2), putSale(2, 1, 9), putSale(3, 2, 1), putSale(4, 3, 5), putSale(5, 1, 2),
	},
	{putProduct(3, "oolong"), deleteSale(3), putSale(6, 1, 7), putSale(7, 3, 3)},
	{putProduct(4, "green"), deleteSale(2), deleteSale(1), putSale(8, 4, 4), putSale(7, 1, 1)},
	{putProduct(2, "red"), deleteSale(4), deleteSale(6), putSale(9, 2, 6)},
}

// teaSink takes the format of the changes, and the materialized views.
const teaSink = `sink: tea
source: { log: %q, changes: %[3]s }
target: %[2]q
views:
  - { table: product, mirror: true, key: [id], columns: { id: int64, kind: text(20) } }
  - { table: sale, mirror: true, key: [id], columns: { id: int64, product_id: int64, pieces: int64, price: "decimal(10,2)", day: date } }
derived:
%[4]s`

// teaShop is a sink with two mirrors, and materialized views of them.
type teaShop struct {
	*fixture
	db, file string
	views    map[string]string
}

// newTeaShop serves the log, and writes a sink file that ends with some more lines.
func newTeaShop(f *fixture, views map[string]string, more string) teaShop {
	f.serveLog()
	s := teaShop{fixture: f, db: f.database("tables"), views: views}

	var derived string
	for _, name := range slices.Sorted(maps.Keys(views)) {
		derived += fmt.Sprintf("  - { view: %s, materialized: true, sql: %q }\n", name, views[name])
	}
	changes := "true"
	if f.runs.edition == 2 {
		changes = "{ format: plain, missing: erase }"
	}
	s.file = f.sinkFile(teaSink, s.db, changes, derived+more)
	return s
}

func (s teaShop) appendChanges(changes ...string) {
	file := filepath.Join(s.t.TempDir(), "changes.jsonl")
	require.NoError(s.t, os.WriteFile(file, []byte(strings.Join(changes, "\n")), 0o600))
	s.waltz("log", "import", "--log", s.log, "--partition", "0", file)
}

// requireRightViews checks that each view has the rows of its SELECT.
func (s teaShop) requireRightViews() {
	s.t.Helper()
	for name, query := range s.views {
		requireRows(s.t, s.db, "SELECT * FROM "+name, selectRows(s.t, s.db, query)...)
	}
}

// keep applies some batches, one at a time.
func (s teaShop) keep(batches [][]string) {
	s.t.Helper()
	for _, batch := range batches {
		s.appendChanges(batch...)
		s.waltz("sink", "rebuild", s.file)
		s.requireRightViews()
	}
}

// A sink has filled its materialized views, and kept them.
func writeMirror(f *fixture) {
	newTeaShop(f, teaViews, "").keep(teaBatches[:2])
}

func openMirror(f *fixture) {
	s := newTeaShop(f, teaViews, "")
	f.refuses("were built with erase", "sink", "rebuild", f.sinkFile(teaSink, s.db, "true", ""))
	s.keep(teaBatches[2:])
	requireRows(f.t, s.db, "SELECT * FROM revenue", "green|3|29.75", "red|1|25.5")
	f.waltz("sink", "verify", s.file)
}

// newBreakingTeaShop has views that need format 2 of a plan. Its view magnitudes breaks at the smallest integer.
func newBreakingTeaShop(f *fixture) teaShop {
	views := map[string]string{
		"past":     "SELECT product_id, count(*) AS n FROM sale WHERE day < CURRENT_DATE GROUP BY product_id",
		"leftover": "SELECT id FROM product EXCEPT SELECT product_id FROM sale",
		"named":    "SELECT s.id, s.pieces, (SELECT p.kind FROM product p WHERE p.id = s.product_id) AS kind FROM sale s",
	}
	if f.system == "postgresql" {
		views["matched"] = "SELECT p.kind, s.id FROM product p FULL JOIN sale s ON s.product_id = p.id"
		views["rolled"] = "SELECT product_id, sum(pieces) AS n FROM sale GROUP BY ROLLUP (product_id)"
	}

	const breaking = "  - { view: magnitudes, materialized: true, sql: SELECT sum(abs(id)) AS n FROM product }\n"
	return newTeaShop(f, views, breaking+"errors: { views: mark_broken }\n")
}

// One view of a sink is broken, and another one depends on the clock.
func writeBrokenView(f *fixture) {
	s := newBreakingTeaShop(f)
	s.appendChanges(append([]string{putProduct(math.MinInt64, "green")}, teaBatches[0]...)...)
	f.refuses("magnitudes", "sink", "rebuild", s.file)
	s.requireRightViews()
}

func openBrokenView(f *fixture) {
	s := newBreakingTeaShop(f)
	s.appendChanges(teaBatches[1]...)
	f.refuses("magnitudes", "sink", "rebuild", s.file)
	requireRows(f.t, s.db, "SELECT max(id) FROM sale", "7")
	s.requireRightViews()

	s.keep([][]string{{fmt.Sprintf(`{"table":"product","op":"delete","before":{"id":%d}}`, math.MinInt64)}})
	requireRows(f.t, s.db, "SELECT n FROM magnitudes", "10")
	f.waltz("sink", "verify", s.file)
}
