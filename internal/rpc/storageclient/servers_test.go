package storageclient_test

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/storage/host"
)

// Three servers fill the queue of one storage while its disk hangs. When the disk works
// again, all of their appends are answered. The metrics show that it has three servers, and
// that they had to wait.
func TestServersShareAStorage(t *testing.T) {
	fs := &stuck{FS: vfs.NewMem()}
	p := start(t, fs, func(o *host.Options) { o.Storage.QueueBytes = 64 << 10 })
	metrics := p.host.Collector()
	require.Zero(t, testutil.CollectAndCount(metrics), "it belongs to no cluster yet")
	const servers, appends = 3, 20
	var clients []*storageclient.Client
	var logs []*log
	got := make([]answers, servers)
	for i := range servers {
		clients = append(clients, client(t, p, nil))
		logs, got[i] = append(logs, open(t, clients[i], txn.Partition(i), 1)), newAnswers()
		require.NoError(t, clients[i].TryAppend(logs[i].message(1, 1), got[i].done))
		require.NoError(t, got[i].next(t).err)
	}
	resume := fs.hang(t)
	for range appends {
		for i, l := range logs {
			require.NoError(t, clients[i].TryAppend(l.message(1, 8<<10), got[i].done))
		}
	}
	st := p.host.Storage()
	require.Eventually(t, func() bool { return st.Stats().Waits >= servers }, giveUp, time.Millisecond, "each server waits with its next append")
	require.Less(t, st.Stats().QueueBytes, 80<<10)
	resume()
	for i := range servers {
		for last := txn.None; last < appends; {
			a := got[i].next(t)
			require.NoError(t, a.err)
			last = a.Last
		}
	}
	require.Equal(t, len(host.Metrics()), testutil.CollectAndCount(metrics))
	require.InDelta(t, servers, value(t, metrics, "waltz_storage_servers"), 0)
	require.NoError(t, clients[0].Close())
	require.Eventually(t, func() bool { return value(t, metrics, "waltz_storage_servers") == servers-1 }, giveUp, time.Millisecond)
}

// value returns the value of a gauge.
func value(t *testing.T, c prometheus.Collector, name string) float64 {
	t.Helper()
	r := prometheus.NewPedanticRegistry()
	require.NoError(t, r.Register(c))
	all, err := r.Gather()
	require.NoError(t, err)
	for _, m := range all {
		if m.GetName() == name {
			return m.GetMetric()[0].GetGauge().GetValue()
		}
	}
	require.FailNow(t, "no metric "+name)
	return 0
}
