package main

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/bench/logbench"
)

func printed(t *testing.T, p printer) string {
	t.Helper()
	var out bytes.Buffer
	p.out = &out
	p.append(load{64, 1}, 1, logbench.AppendFigures{
		Transactions: 100, TxPerSec: 1000, P50: 0.25, P99: 0.5, FdatasyncP50: 0.125, FdatasyncsPerSec: new(900.0),
		CPUMicrosOf: map[string]float64{"client": 2, "server": 3, "storage-1": 2.5},
	})
	p.read(1, logbench.ReadFigures{Records: 100, RecordsPerSec: 2000, MBPerSec: 1, CPUMicrosPerRecord: 0.5})
	require.NoError(t, p.flush())
	return out.String()
}

func TestBenchFormat(t *testing.T) {
	require.Equal(t, "BenchmarkAppend/inflight=64/partitions=1 100 1000000 ns/op 1000 tx/s 250000 p50-ns 500000 p99-ns 900 fdatasync/s 7.500 cpu-us/tx\n"+
		"BenchmarkRead/partitions=1 100 500000.0 ns/op 2000 records/s 1.0 MB/s 0.500 cpu-us/record\n", printed(t, printer{bench: true}))
}

func TestTable(t *testing.T) {
	out := printed(t, printer{})
	require.Contains(t, out, "p50 / fdatasync")
	require.Contains(t, out, "2.00") // an append takes 0.25 ms, a flush 0.125 ms
	require.Contains(t, out, "records/s")
	require.Regexp(t, `64 +1 +1000 +0 +0.250 +0.500 +2.00 +900 +7.50 +1\n`, out)
	require.Contains(t, printed(t, printer{details: true}), "1  fdatasync 0.125 ms; CPU us/tx: client 2.00 server 3.00 storage-1 2.50\n")
}

func TestFlagMistakes(t *testing.T) {
	for _, args := range [][]string{{"-format", "xml"}, {"-count", "0"}, {"-duration", "0s"}, {"-nope"}, {"nope"}, {"-kill"}} {
		_, err := parse(args, io.Discard)
		require.Error(t, err, args)
	}
}

func TestClusterFlags(t *testing.T) {
	o, err := parse([]string{"cluster3", "-partitions", "4", "-kill"}, t.Output())
	require.NoError(t, err)
	require.Equal(t, 4, o.partitions)
	require.True(t, o.kill)
	_, err = parse([]string{"cluster3", "-storages", "0"}, t.Output())
	require.ErrorContains(t, err, "from 1")
}
