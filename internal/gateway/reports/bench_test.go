package reports_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

// onEachDatabase runs a benchmark with a log on the disk, which is reached over TCP, and a running sink.
func onEachDatabase(b *testing.B, run func(*testing.B, *shop)) {
	for _, system := range []string{"sqlite", "postgresql", "mariadb"} {
		b.Run("db="+system, func(b *testing.B) {
			log, err := embedded.Open(b.Context(), embedded.Options{Dir: b.TempDir(), Listen: "127.0.0.1:0"})
			require.NoError(b, err)
			b.Cleanup(func() { require.NoError(b, log.Close(context.WithoutCancel(b.Context()))) })
			client, err := waltz.Dial(b.Context(), "waltz://"+log.Addr().String(), waltz.Options{})
			require.NoError(b, err)
			b.Cleanup(func() { require.NoError(b, client.Close()) })
			db := sqliteFile(b)
			switch system {
			case "postgresql":
				db = servers.PostgreSQL(b).NewDatabase(b)
			case "mariadb":
				db = servers.MariaDB(b).NewDatabase(b)
			}
			s := newShop(b, client, db)
			s.run()
			run(b, s)
		})
	}
}

// BenchmarkChanged measures the time from an acknowledged append on an idle log until the last follower has
// its event. That includes the sink's batch, and the followers run in the same process.
func BenchmarkChanged(b *testing.B) {
	onEachDatabase(b, func(b *testing.B, s *shop) {
		for _, followers := range []int{1, 1000} {
			b.Run(fmt.Sprint("followers=", followers), func(b *testing.B) {
				a := (&shop{b, s.client, s.sink}).serve(reports.Options{})
				feeds := make([]*events, followers)
				for i := range feeds {
					feeds[i] = a.follow(best)
				}
				var delays []time.Duration
				for b.Loop() {
					// The log is idle, and the append comes at any moment between two polls.
					<-time.After(200*time.Millisecond + rand.N(100*time.Millisecond))
					position := s.sell("tea", 1)
					acknowledged := time.Now()
					for _, feed := range feeds {
						require.NoError(b, feed.reach(position))
					}
					delays = append(delays, time.Since(acknowledged))
				}
				slices.Sort(delays)
				b.ReportMetric(delays[len(delays)/2].Seconds()*1000, "median-ms")
				b.ReportMetric(delays[len(delays)-1].Seconds()*1000, "max-ms")
				b.ReportMetric(0, "ns/op")
			})
		}
	})
}

const (
	benchCallers = 8
	benchReads   = 100 // of each caller in one turn
	benchItems   = 10_000
)

// BenchmarkAgainstSelect lets callers of the gateway and direct connections read the same rows in turns.
// The direct SELECT is unprepared, except in row_against_prepared.
//
// What remains for a row by key, on two cores:
//   - SQLite: the SELECT is a function call, and a request that reads nothing has only 0.4 of its rate. In a
//     profile, the shared transactions take a quarter of a read's CPU, and the rest of the handler a fifth.
//     Most of the remainder is HTTP's client and server.
//   - PostgreSQL: a batch has two round trips, because the first one tells which tables exist. A guess would
//     write errors into the database's log after a version is dropped. The transactions take a sixth of a
//     read's CPU in this process. Behind a pooler, nothing is prepared.
//   - MariaDB: the driver has no pipeline, so a read has five round trips. Three of them begin and end its snapshot.
func BenchmarkAgainstSelect(b *testing.B) {
	onEachDatabase(b, func(b *testing.B, s *shop) {
		sales := make([]waltz.Transaction, benchItems)
		for i := range sales {
			sales[i] = waltz.Transaction{Header: sold.Header, Data: fmt.Appendf(nil, `{"Item":"item-%d","Pieces":%[1]d}`, i)}
		}
		_, err := s.client.AppendBatch(b.Context(), 0, sales)
		require.NoError(b, err)
		a := s.serve(reports.Options{})
		a.get(fmt.Sprint(best, "?after=0:", benchItems-1))

		kind, err := sqldb.DialectOf(s.sink.DB())
		require.NoError(b, err)
		byKey := sqldialect.Of(kind).Placeholders("SELECT item, pieces FROM totals WHERE item = ?")
		item := func() string { return fmt.Sprint("item-", rand.N(benchItems)) }
		require.NoError(b, sqldb.With(s.sink.DB(), func(pool *sql.DB) error {
			pool.SetMaxOpenConns(benchCallers)
			pool.SetMaxIdleConns(benchCallers)
			prepared, err := pool.PrepareContext(b.Context(), byKey)
			require.NoError(b, err)
			defer prepared.Close()
			for _, work := range []struct {
				name   string
				direct func() error
				path   func() string
			}{
				{
					"same_page",
					func() error {
						return selectAll(b, pool, "SELECT item, best_pieces FROM best ORDER BY best_pieces DESC LIMIT 100")
					},
					func() string { return best },
				},
				{
					"row_by_key",
					func() error { return selectAll(b, pool, byKey, item()) },
					func() string { return totals + "?where.item=" + item() },
				},
				{
					"row_against_prepared",
					func() error { return prepared.QueryRowContext(b.Context(), item()).Scan(new(string), new(int64)) },
					func() string { return totals + "?where.item=" + item() },
				},
			} {
				b.Run("read="+work.name, func(b *testing.B) {
					var direct, overHTTP time.Duration
					for b.Loop() {
						direct += turn(b, work.direct)
						overHTTP += turn(b, func() error {
							_, err := a.fetch(work.path())
							return err
						})
					}
					reads := float64(b.N * benchCallers * benchReads)
					b.ReportMetric(reads/direct.Seconds(), "sql-reads/s")
					b.ReportMetric(reads/overHTTP.Seconds(), "http-reads/s")
					b.ReportMetric(direct.Seconds()/overHTTP.Seconds(), "http/sql")
					b.ReportMetric(0, "ns/op")
				})
			}
			return nil
		}))
	})
}

func turn(b *testing.B, read func() error) time.Duration {
	began := time.Now()
	var callers errgroup.Group
	for range benchCallers {
		callers.Go(func() (err error) {
			for i := 0; i < benchReads && err == nil; i++ {
				err = read()
			}
			return err
		})
	}
	require.NoError(b, callers.Wait())
	return time.Since(began)
}

func selectAll(b *testing.B, pool *sql.DB, query string, args ...any) error {
	rows, err := pool.QueryContext(b.Context(), query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var row sale
		if err := rows.Scan(&row.Item, &row.Pieces); err != nil {
			return err
		}
	}
	return rows.Err()
}
