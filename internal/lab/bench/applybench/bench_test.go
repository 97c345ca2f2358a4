package applybench

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz/waltztest"
)

// BenchmarkApply runs the cases of waltz bench apply with several sizes of batches, with and
// without business keys. An iteration is a round, and the fastest counts.
func BenchmarkApply(b *testing.B) {
	b.Run("db=sqlite", func(b *testing.B) { benchmarkCases(b, "sqlite://"+filepath.Join(b.TempDir(), "view.db")) })
	b.Run("db=postgres", func(b *testing.B) { benchmarkCases(b, servers.PostgreSQL(b).NewDatabase(b)) })
	b.Run("db=mariadb", func(b *testing.B) { benchmarkCases(b, servers.MariaDB(b).NewDatabase(b)) })
}

func benchmarkCases(b *testing.B, address string) {
	for _, way := range []Way{PerRecord, PerBatch} {
		for _, partitions := range []int{1, 4} {
			for _, batch := range []int{1, 100, 1000, 5000} {
				for _, keys := range []bool{false, true} {
					b.Run(fmt.Sprintf("handler=%s/partitions=%d/batch=%d/keys=%t", way, partitions, batch, keys), func(b *testing.B) {
						benchmarkCase(b, way, Options{
							Client: waltztest.New(b, partitions).Client(), Database: address, Partitions: partitions,
							Transactions: min(100_000, 2000*batch), Rounds: b.N, Batch: batch, NoKeys: !keys,
						})
					})
				}
			}
		}
	}
}

func benchmarkCase(b *testing.B, way Way, o Options) {
	prepared, err := prepare(b.Context(), o)
	require.NoError(b, err)
	c, err := prepared.compare(b.Context(), way, o.Partitions)
	require.NoError(b, err)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(c.View.PerSec, "tx/s")
	b.ReportMetric(c.Hand.PerSec, "hand_tx/s")
	b.ReportMetric(c.Ratio(), "ratio")
	b.ReportMetric(c.View.CPU, "cpu_us/tx")
	b.ReportMetric(c.Hand.CPU, "hand_cpu_us/tx")
}
