package postgres

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// Each transaction inserts an entry and changes a balance.
const (
	benchTables = `
		CREATE TABLE entries (partition int, txid bigint, account int NOT NULL, amount bigint NOT NULL, memo text NOT NULL, PRIMARY KEY (partition, txid));
		CREATE TABLE balances (account int PRIMARY KEY, balance bigint NOT NULL);
		CREATE TABLE high_water_mark (partition int PRIMARY KEY, txid bigint NOT NULL);
		INSERT INTO high_water_mark SELECT i, -1 FROM generate_series(0, 3) i`
	benchEntry   = "INSERT INTO entries VALUES ($1, $2, $3, $4, $5)"
	benchBalance = "INSERT INTO balances VALUES ($1, $2) ON CONFLICT (account) DO UPDATE SET balance = balances.balance + excluded.balance"
	benchMark    = "UPDATE high_water_mark SET txid = $2 WHERE partition = $1"
)

// BenchmarkRoundTrips shows what it costs to send COMMIT alone. It measures one
// transaction in two ways: BEGIN, a compare-and-set, two writes and COMMIT are sent
// together, or COMMIT waits for the answers.
func BenchmarkRoundTrips(b *testing.B) {
	ctx := context.Background()
	c, err := pgx.Connect(ctx, servers.PostgreSQL(b).NewDatabase(b))
	require.NoError(b, err)
	defer c.Close(ctx)
	_, err = c.Exec(ctx, benchTables)
	require.NoError(b, err)
	id := 0
	once := func(together bool) time.Duration {
		var q pgx.Batch
		q.Queue("BEGIN")
		q.Queue(benchMark, 0, id)
		q.Queue(benchEntry, 0, id, id, id, "memo")
		q.Queue(benchBalance, id%1000, id)
		if together {
			q.Queue("COMMIT")
		}
		id++
		began := time.Now()
		require.NoError(b, c.SendBatch(ctx, &q).Close())
		if !together {
			_, err := c.Exec(ctx, "COMMIT")
			require.NoError(b, err)
		}
		return time.Since(began)
	}
	var one, two []time.Duration
	for b.Loop() {
		one, two = append(one, once(true)), append(two, once(false))
	}
	slices.Sort(one)
	slices.Sort(two)
	b.ReportMetric(float64(one[len(one)/2].Microseconds()), "one_us")
	b.ReportMetric(float64(two[len(two)/2].Microseconds()), "two_us")
}
