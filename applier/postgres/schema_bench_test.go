package postgres

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/txcontext"
)

// BenchmarkSchemaChecks measures what the checks for migrations add to a snapshot with one query, and to a batch with
// one statement. Calls with and without the checks take turns. Without a network, the difference is CPU time.
func BenchmarkSchemaChecks(b *testing.B) {
	ctx := b.Context()
	server := servers.PostgreSQL(b)
	for _, others := range []int{0, 10_000} {
		address := server.NewDatabase(b)
		require.NoError(b, createTables(ctx, address))
		conn, err := pgx.Connect(ctx, address)
		require.NoError(b, err)
		_, err = conn.Exec(ctx, `CREATE TABLE t (id bigint PRIMARY KEY, n bigint, a text, b text, c text); CREATE VIEW v AS TABLE t; INSERT INTO t VALUES (1, 0)`)
		require.NoError(b, err)
		for i := range others {
			_, err = conn.Exec(ctx, fmt.Sprintf("SET synchronous_commit = off; CREATE TABLE other%d (id bigint, n bigint)", i))
			require.NoError(b, err)
		}
		require.NoError(b, conn.Close(ctx))

		pooled, err := url.Parse(address)
		require.NoError(b, err)
		pooled.Host = dbtest.PgBouncer(b, server, "transaction").Addr()
		b.Run(fmt.Sprintf("others=%d/pooler=no", others), func(b *testing.B) { measureChecks(b, address, false) })
		b.Run(fmt.Sprintf("others=%d/pooler=yes", others), func(b *testing.B) { measureChecks(b, pooled.String(), true) })
	}
}

func measureChecks(b *testing.B, address string, pooler bool) {
	ctx := b.Context()
	d, err := openDatabase(ctx, address+"&pool_max_conns=1", "checks")
	require.NoError(b, err)
	defer d.Close()
	rows, err := d.Load(ctx, driver.Identity{Name: "checks", Version: 1, LogID: "log"}, 1, nil)
	require.NoError(b, err)
	row := rows[0]

	read := func(query string) func() error {
		return func() error {
			return d.Snapshot(ctx, row.Ref, "key", func(ctx context.Context, s *Snapshot, _ txcontext.State) error {
				return s.QueryRow(ctx, query, 1).Scan(new(int64))
			})
		}
	}
	write := func() error {
		step := &driver.Step[*Tx]{Ref: row.Ref, Old: row.HighWaterMark, New: row.HighWaterMark + 1, Epoch: row.Epoch}
		step.Work = func(ctx context.Context, tx *Tx) error {
			return tx.Queue(ctx, "UPDATE t SET n = n + 1 WHERE id = $1", 1)
		}
		row.HighWaterMark++
		return d.Apply(ctx, step)
	}

	for name, call := range map[string]func() error{"table": read("SELECT n FROM t WHERE id = $1"), "view": read("SELECT n FROM v WHERE id = $1"), "batch": write} {
		b.Run("of="+name, func(b *testing.B) {
			times := map[bool][]time.Duration{}
			for b.Loop() {
				if pooler { // otherwise the next snapshot ends the last one
					d.readers.ending.Wait()
				}
				d.unchecked = !d.unchecked
				began := time.Now()
				require.NoError(b, call())
				times[d.unchecked] = append(times[d.unchecked], time.Since(began))
			}

			median := func(all []time.Duration) float64 {
				return float64(slices.Sorted(slices.Values(all))[len(all)/2].Microseconds())
			}
			b.ReportMetric(median(times[true]), "without_us")
			b.ReportMetric(median(times[false])-median(times[true]), "added_us")
		})
	}
}
