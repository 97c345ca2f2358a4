package sinks

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

// tpchFile has the tables of TPC-H, without the columns of small tables that no query reads.
const tpchFile = `sink: tpch
target: postgres://127.0.0.1/unused
source: { changes: { missing: erase } }
batch: { transactions: 2000 }
views:
  - { table: region, mirror: true, key: [r_regionkey], columns: { r_regionkey: int32, r_name: text(25) } }
  - { table: nation, mirror: true, key: [n_nationkey], columns: { n_nationkey: int32, n_name: text(25), n_regionkey: int32 } }
  - { table: supplier, mirror: true, key: [s_suppkey], columns: { s_suppkey: int32, s_name: text(25), s_address: text(40),
      s_nationkey: int32, s_phone: text(15), s_acctbal: "decimal(15,2)", s_comment: text(101) } }
  - { table: customer, mirror: true, key: [c_custkey], columns: { c_custkey: int32, c_name: text(25), c_address: text(40),
      c_nationkey: int32, c_phone: text(15), c_acctbal: "decimal(15,2)", c_mktsegment: text(10), c_comment: text(117) } }
  - { table: part, mirror: true, key: [p_partkey], columns: { p_partkey: int32, p_name: text(55), p_mfgr: text(25),
      p_brand: text(10), p_type: text(25), p_size: int32, p_container: text(10) } }
  - { table: partsupp, mirror: true, key: [ps_partkey, ps_suppkey], columns: { ps_partkey: int32, ps_suppkey: int32,
      ps_availqty: int32, ps_supplycost: "decimal(15,2)" } }
  - { table: orders, mirror: true, key: [o_orderkey], columns: { o_orderkey: int32, o_custkey: int32, o_orderstatus: text(1),
      o_totalprice: "decimal(15,2)", o_orderdate: date, o_orderpriority: text(15), o_clerk: text(15), o_shippriority: int32,
      o_comment: text(79) } }
  - { table: lineitem, mirror: true, key: [l_orderkey, l_linenumber], columns: { l_orderkey: int32, l_linenumber: int32,
      l_partkey: int32, l_suppkey: int32, l_quantity: "decimal(15,2)", l_extendedprice: "decimal(15,2)",
      l_discount: "decimal(15,2)", l_tax: "decimal(15,2)", l_returnflag: text(1), l_linestatus: text(1), l_shipdate: date,
      l_commitdate: date, l_receiptdate: date, l_shipinstruct: text(25), l_shipmode: text(10), l_comment: text(44) } }
`

const (
	tpchOrders      = 150_000
	tpchBatchOrders = 200 // with their lines, these are 1,000 rows
	tpchWarmUp      = 2   // batches

	tpchSelectMax = 2 * time.Second // a SELECT is canceled then, and counts with this time
)

// BenchmarkTPCH compares a batch of 1,000 new rows with the plain SELECT, for each query of TPC-H as
// the only view of a sink. WALTZ_BENCH_DB has the address of a PostgreSQL database, and
// WALTZ_BENCH_TPCH a folder with a file *.sql for each query. All times are medians.
//
// Writing the 1,000 rows takes about 16 ms without any view. So a fifth of the SELECT's time is out of reach where
// the SELECT takes less than 80 ms.
//
// Most views add 3 to 15 ms, to look up the changed rows and their partners by indexes. That alone is within a
// fifth for 17 queries.
//
// The SELECT may use parallel workers, and the indexes that Waltz has added for the view. With those, queries 17
// and 19 take less than 10 ms.
//
// Queries 17 and 21 cost the most. Query 17 keeps an average for every part, though it asks for one in a thousand.
// Query 21 compares the lines of each order with each other, twice.
func BenchmarkTPCH(b *testing.B) {
	address := os.Getenv("WALTZ_BENCH_DB")
	files, err := filepath.Glob(filepath.Join(os.Getenv("WALTZ_BENCH_TPCH"), "*.sql"))
	require.NoError(b, err)
	if address == "" || len(files) == 0 {
		b.Fatal("set WALTZ_BENCH_DB and WALTZ_BENCH_TPCH: see bench/README.md")
	}
	require.NoError(b, bench.WithTables(b.Context(), address, nil, func(address string) error {
		return sqldb.With(address, func(pool *sql.DB) error {
			t := &tpch{address: address, pool: pool, log: memlog.New("tpch", 1), orders: tpchOrders}
			t.load(b)
			b.Run("view=none", func(b *testing.B) { t.measure(b, "") })
			for _, file := range files {
				query, err := os.ReadFile(file)
				require.NoError(b, err)
				b.Run("view="+strings.TrimSuffix(filepath.Base(file), ".sql"), func(b *testing.B) {
					t.measure(b, strings.Trim(string(query), "; \n"))
				})
			}
			return nil
		})
	}))
}

// tpch is a database with the tables of TPC-H, and their log.
type tpch struct {
	address string
	pool    *sql.DB
	log     *memlog.Log
	orders  int

	transactions int // in the log
}

// open returns the sink with a query as its view. For "", it has none.
func (t *tpch) open(b *testing.B, query string, hooks applier.Hooks) (*Sink, View) {
	file := tpchFile
	if query != "" {
		file += fmt.Sprintf("derived: [{ view: answer, materialized: true, sql: %q }]\n", query)
	}
	sink, err := parseUnjudged("tpch.yaml", file, t.address)
	require.NoError(b, err)
	view, err := sink.OpenLog(b.Context(), t.log, applier.Options{Hooks: hooks})
	require.NoError(b, err)
	return sink, view
}

func (t *tpch) load(b *testing.B) {
	_, view := t.open(b, "", applier.Hooks{})
	require.NoError(b, view.Close())
	script, err := os.ReadFile("testdata/tpch_load.sql")
	require.NoError(b, err)
	_, err = t.pool.ExecContext(b.Context(), fmt.Sprintf("SET LOCAL tpch.orders = %d;\n%s", t.orders, script))
	require.NoError(b, err)
}

// batch returns the transactions of new orders and their lines.
func (t *tpch) batch(b *testing.B) (all []waltz.Transaction) {
	rows, err := t.pool.QueryContext(b.Context(), `SELECT to_json(change) FROM (
		SELECT 'orders' AS table, 'insert' AS op, to_json(o) AS after FROM new_orders($1, $2) o UNION ALL
		SELECT 'lineitem', 'insert', to_json(l) FROM new_lines($1, $2) l) change`, t.orders+1, t.orders+tpchBatchOrders)
	require.NoError(b, err)
	defer rows.Close()
	for rows.Next() {
		tx := waltz.Transaction{Header: 1}
		require.NoError(b, rows.Scan(&tx.Data))
		all = append(all, tx)
	}
	require.NoError(b, rows.Err())
	t.orders += tpchBatchOrders
	return all
}

func (t *tpch) measure(b *testing.B, query string) {
	var took time.Duration // by all SQL transactions since the last append
	applied := make(chan time.Duration, 1)
	var end atomic.Int64
	sink, view := t.open(b, query, applier.Hooks{Applied: func(_ waltz.Partition, _ int, mark waltz.ID, d time.Duration) {
		took += d
		if int64(mark)+1 == end.Load() {
			applied <- took
			took = 0
		}
	}})
	defer view.Close()
	require.NoError(b, sqldb.Exec(b.Context(), t.address, "VACUUM ANALYZE", "CHECKPOINT"))
	var batches, upkeep, selects []time.Duration
	apply := func(ctx context.Context) {
		before := sink.MaterializedTimes()["answer"]
		batch := t.batch(b)
		t.transactions += len(batch)
		end.Store(int64(t.transactions))
		require.NoError(b, view.WaitFor(ctx, 0, t.log.Append(0, batch...)))
		batches = append(batches, <-applied)
		upkeep = append(upkeep, sink.MaterializedTimes()["answer"]-before)
	}
	require.NoError(b, bench.While(b.Context(), view.Run, func(ctx context.Context) error {
		for range tpchWarmUp {
			apply(ctx)
		}
		for b.Loop() {
			apply(ctx)
		}
		return nil
	}))
	median := func(all []time.Duration) float64 { return bench.Millis(slices.Sorted(slices.Values(all))[len(all)/2]) }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(batches[tpchWarmUp:]), "batch-ms")
	if query == "" {
		return
	}
	for range 3 {
		selects = append(selects, t.timeSelect(b, query))
	}
	b.ReportMetric(median(upkeep[tpchWarmUp:]), "view-ms")
	b.ReportMetric(median(selects), "select-ms")
	b.ReportMetric(median(batches[tpchWarmUp:])/median(selects), "batch/select")
	b.ReportMetric(median(upkeep[tpchWarmUp:])/median(selects), "view/select")
	b.ReportMetric(float64(strings.Count(Mistakes(sink.Warnings()).Error(), "SINK061")), "warnings")
}

func (t *tpch) timeSelect(b *testing.B, query string) time.Duration {
	began := time.Now()
	_, err := t.pool.ExecContext(b.Context(), fmt.Sprintf("SET LOCAL statement_timeout = %d;\n%s", tpchSelectMax.Milliseconds(), query))
	if time.Since(began) >= tpchSelectMax {
		return tpchSelectMax
	}
	require.NoError(b, err)
	return time.Since(began)
}
