package longlog

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/delay"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/void"
)

var (
	events  = flag.Int("events", 1_000_000, "length of the log in BenchmarkHistory")
	walSize = flag.String("max-wal-size", "1GB", "of PostgreSQL in BenchmarkHistory")
)

// bulkLoad returns how long the database takes to load a table's rows from a file, and to build its indexes.
func (s site) bulkLoad(table, key string, indexes ...string) time.Duration {
	_, schema := s.schemas()
	from := schema + "." + table
	var prepare, load []string
	if s.DB == s.Log {
		file := fmt.Sprintf("'%s/%s'", s.value("SHOW data_directory"), table)
		prepare = []string{"COPY " + from + " TO " + file + " BINARY", "CREATE TABLE loaded (LIKE " + from + ")"}
		load = []string{"COPY loaded FROM " + file + " BINARY", "ALTER TABLE loaded ADD PRIMARY KEY (" + key + ")"}
	} else { // the file is in the order of the keys
		prepare = []string{"SELECT * FROM " + from + " INTO OUTFILE '" + table + "'", "CREATE TABLE loaded (PRIMARY KEY (" + key + ")) SELECT * FROM " + from + " LIMIT 0"}
		load = []string{"LOAD DATA INFILE '" + table + "' INTO TABLE loaded"}
	}
	for _, column := range indexes {
		load = append(load, "CREATE INDEX loaded_"+column+" ON loaded ("+column+")")
	}

	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.DB, prepare...))
	defer sqldb.Exec(s.t.Context(), s.DB, "DROP TABLE loaded")
	began := time.Now()
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.DB, load...))
	return time.Since(began)
}

// searchVoids returns the time of the search with which a rebuild begins.
func (s site) searchVoids() time.Duration {
	log, err := s.dial(s.t.Context())
	require.NoError(s.t, err)
	defer log.Close()

	began := time.Now()
	_, err = void.From(s.t.Context(), log, 0, 0)
	require.NoError(s.t, err)
	return time.Since(began)
}

// BenchmarkHistory rebuilds a service and a sink, and then plans and verifies. Each rate includes the process's start.
func BenchmarkHistory(b *testing.B) {
	for _, system := range []string{"postgresql", "mariadb"} {
		b.Run("database="+system, func(b *testing.B) {
			s := newSite(b, system).version(2)
			require.NoError(b, sqldb.Exec(b.Context(), s.Log, "ALTER SYSTEM SET max_wal_size = '"+*walSize+"'", "SELECT pg_reload_conf()"))
			s.seed(*events, func(int, *transfer) {})
			measure := func(s site, command string) time.Duration {
				ended := s.run(command)
				b.ReportMetric(float64(*events)/ended.took.Seconds(), command+"-events/s")
				b.ReportMetric(ended.cpu.Seconds(), command+"-cpu-s")
				return ended.took
			}

			rebuild := measure(s, "rebuild")
			rows := s.bulkLoad("accounts", "id") + s.bulkLoad("transfers", "id", "payer")
			keys := s.bulkLoad("waltz_keys", "number, business_key")
			b.ReportMetric(float64(rows+keys)/float64(rebuild), "rebuild/bulk")
			sink := measure(s, "sink")
			b.ReportMetric(float64(rows)/float64(sink), "sink/bulk")

			search := s.searchVoids()
			b.ReportMetric(float64(*events)/search.Seconds(), "void-search-events/s")
			b.ReportMetric(float64(search)/float64(rebuild), "void-search/rebuild")
			b.ReportMetric(float64(search)/float64(sink), "void-search/sink")

			measure(s, "verify")
			measure(s.version(3), "plan")
			b.ReportMetric(s.run("rebuild").took.Seconds(), "restart-s")
		})
	}
}

// BenchmarkLive makes 100 requests a second while another process rebuilds the tables.
func BenchmarkLive(b *testing.B) {
	s := newSite(b, "postgresql")
	s.seed(300_000, func(int, *transfer) {})

	require.NoError(b, s.serve(b.Context(), func(live *service.Service) error {
		load := bench.StartAtRate(b.Context(), 100, func(ctx context.Context) error { return pay(ctx, live, rand.Int64N(accountCount)) })
		s.version(2).run("rebuild")
		err := load.Drain()

		done := load.Tally()
		b.ReportMetric(bench.Millis(done.Quantile(50)), "p50-ms")
		b.ReportMetric(bench.Millis(done.Quantile(99)), "p99-ms")
		return err
	}))
}

// delayed adds a millisecond to each round trip to a database.
func delayed(b *testing.B, address string) string {
	u, err := url.Parse(address)
	require.NoError(b, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)

	b.Cleanup(delay.Relay(listener, u.Host, time.Millisecond))
	u.Host = listener.Addr().String()
	return u.String()
}

// writeThenRead reports the median latencies of a lone user.
func writeThenRead(b *testing.B, write, read func() error) error {
	var writes, reads []time.Duration
	for range 40 {
		retry.Sleep(b.Context(), 90*time.Millisecond)
		began := time.Now()
		require.NoError(b, write())
		written := time.Now()
		require.NoError(b, read())
		writes = append(writes, written.Sub(began))
		reads = append(reads, time.Since(written))
	}

	b.ReportMetric(bench.Millis(bench.Quantile(writes, 50)), "write-ms")
	b.ReportMetric(bench.Millis(bench.Quantile(reads, 50)), "read-ms")
	return nil
}

func BenchmarkReadYourWrite(b *testing.B) {
	const query = `SELECT balance FROM accounts WHERE id = 1`
	for _, way := range []string{"sql", "get", "query", "report", "relay", "mariadb"} {
		b.Run("way="+way, func(b *testing.B) {
			ctx := b.Context()
			s := newSite(b, way)
			same := s.DB == s.Log
			s.DB = delayed(b, s.DB)
			if s.Log = delayed(b, s.Log); same {
				s.Log = s.DB
			}
			s.Report = way == "report"

			var want, got int64
			user := func(at *service.Service) error {
				return writeThenRead(b, func() error { want--; return pay(ctx, at, 1) }, func() error {
					defer func() { require.Equal(b, want, got) }()
					if way == "get" {
						a, err := accounts.Get(ctx, at, 1)
						got = a.Balance
						return err
					}
					return at.Read(ctx, func(ctx context.Context, v service.View) error { return v.QueryRow(ctx, query).Scan(&got) })
				})
			}

			switch way {
			case "sql":
				const write = `WITH t AS (INSERT INTO transfers VALUES (gen_random_uuid(), 1, 2, 1))
					INSERT INTO accounts VALUES (1, -1), (2, 1) ON CONFLICT (id) DO UPDATE SET balance = accounts.balance + excluded.balance`
				conn, err := pgx.Connect(ctx, s.DB)
				require.NoError(b, err)
				defer conn.Close(ctx)
				writeThenRead(b, func() error { _, err := conn.Exec(ctx, write); return err }, func() error { return conn.QueryRow(ctx, query).Scan(&got) })
			case "relay":
				require.NoError(b, s.serve(ctx, func(*service.Service) error { return s.serve(ctx, user) }))
			default:
				require.NoError(b, s.serve(ctx, user))
			}
		})
	}
}
