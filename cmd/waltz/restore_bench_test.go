package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/record"
	"github.com/waltz-log/waltz/internal/txn"
)

// BenchmarkRestoreFolder restores a million transactions of 256 bytes as an embedded log.
func BenchmarkRestoreFolder(b *testing.B) {
	const records, perObject = 1_000_000, 25_000
	from, data := b.TempDir(), bytes.Repeat([]byte{'x'}, 256)
	w, err := backup.OpenWriter(b.Context(), backup.Folder(from), backup.Manifest{ClusterKey: "old", Partitions: 1})
	require.NoError(b, err)
	var f record.Frame
	for id := range txn.ID(records) {
		if f = record.Append(f, &record.Record{ID: id, Stamp: 1, Time: 1, Data: data}, nil); (id+1)%perObject == 0 {
			require.NoError(b, w.Add(f))
			require.NoError(b, w.Flush(b.Context()))
			f = nil
		}
	}
	b.SetBytes(records * int64(record.Size(0, 0, len(data))))
	for b.Loop() {
		_, stderr, code := runHere([]string{"restore", "--from", from, "--dir", b.TempDir()})
		require.Zero(b, code, stderr)
	}
	b.ReportMetric(float64(b.N)*records/b.Elapsed().Seconds(), "transactions/s")
}
