package host_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/storage/host"
)

// The collector exports all metrics, with names that follow the rules of Prometheus.
func TestMetrics(t *testing.T) {
	s, err := storage.Open(t.Context(), storage.Options{Dir: "s", FS: vfs.NewMem(), ClusterKey: "key", JournalFileBytes: 1 << 20})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	_, err = s.CreateReplica(t.Context(), 0)
	require.NoError(t, err)
	c := host.Collector(s)
	require.Equal(t, len(host.Metrics()), testutil.CollectAndCount(c))
	problems, err := testutil.CollectAndLint(c)
	require.NoError(t, err)
	require.Empty(t, problems)
	require.Positive(t, s.Stats().Journal.Datasyncs)
}
