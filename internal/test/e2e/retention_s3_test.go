//go:build s3

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/seaweed"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/waltz"
)

// The bank's import runs on a cluster that keeps a small part of it, and the rest in a bucket. A new
// view must be exact. Then everything but the bucket is destroyed, the log is restored without
// copying its packs, and a new view must be exact again.
func TestRetentionOnSeaweedFS(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL", seaweed.Start(t))
	t.Setenv("AWS_ACCESS_KEY_ID", seaweed.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", seaweed.SecretKey)
	program, ledger := command(t, "./cmd/waltz"), command(t, "./examples/ledger")
	trans, expected := someBankRows(t, ledger, "60000")
	total, pace := rowsOf(t, trans)
	archive := "s3://" + seaweed.Bucket + "/ledger"

	// imported runs the import with a new view, and checks the view's balances.
	imported := func(s *severalServers) int {
		t.Helper()
		view := "sqlite://" + filepath.Join(t.TempDir(), "view.db")
		stdout, stderr, code := output(t, ledger, "import", "--log", s.Address, "--db", view, "--allow-overdraft", "--output", "json", pace, trans)
		require.Zero(t, code, "%s\n%s", stdout, stderr)
		var result struct{ Imported int }
		require.NoError(t, json.Unmarshal([]byte(stdout), &result))
		requireBalances(t, s.Address, view, expected)
		return result.Imported
	}

	old := planServers(t, localcluster.Options{Partitions: 2, Retention: "2MiB", Archive: archive}).up()
	require.Equal(t, total, imported(old))
	eventually(t, "most of the log is trimmed", func() bool { return trimmed(t, old, 2) > total*2/3 })
	require.Zero(t, imported(old))

	require.NoError(t, old.Backup.Stop())
	for _, p := range old.All() {
		_, err := p.Kill(t.Context())
		require.NoError(t, err)
	}
	require.NoError(t, os.RemoveAll(filepath.Dir(old.Servers[0].Log())))
	_, stderr, code := output(t, program, "backup", "verify", "--from", archive)
	require.Zero(t, code, stderr)

	restored := planServers(t, localcluster.Options{Partitions: 2})
	restored.Create = []string{"restore", "--from", archive, "--adopt", "--until", "end", "--zk", restored.ZooKeeper.Address}
	for _, p := range restored.Storages {
		restored.Create = append(restored.Create, "--storage", fmt.Sprint(p.Name, "=", p.Address))
	}
	restored.up()
	require.Greater(t, trimmed(t, restored, 2), total*2/3, "the packs were not copied")
	require.Zero(t, imported(restored))
}

// trimmed returns how many transactions of a cluster are below the local starts.
func trimmed(t *testing.T, s *severalServers, partitions waltz.Partition) (sum int) {
	o, err := zk.Parse(s.Address)
	require.NoError(t, err)
	store, err := zk.Open(o)
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close()) }()
	for p := range partitions {
		m, _, err := metadata.LoadPartition(t.Context(), store, p)
		require.NoError(t, err)
		sum += int(m.Start)
	}
	return sum
}
