package main

import (
	"context"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// One ledger imports a file into PostgreSQL. After the loss of a server and a storage node, another one builds
// the same tables in MariaDB from the log alone.
func TestTheLedgerRunsOnAClusterWithPostgreSQLAndMariaDB(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t)
	trans, expected := bankFiles(t, "")
	importInto := func(db string) string {
		result := succeed(t, "import", "--log", cluster.Address, "--db", db, "--allow-overdraft", "--output", "json", trans)
		require.Equal(t, expected, succeed(t, "balances", "--db", db))
		succeed(t, "check", "--log", cluster.Address, "--db", db)
		return result
	}

	require.Contains(t, importInto(servers.PostgreSQL(t).NewDatabase(t)), `"already_done":0,`)

	require.NoError(t, cluster.Servers[0].Signal(syscall.SIGKILL))
	require.NoError(t, cluster.Storages[0].Signal(syscall.SIGKILL))

	require.Contains(t, importInto(servers.MariaDB(t).NewDatabase(t)), `"imported":0,`)
}

// startCluster starts ZooKeeper, three storage nodes and two servers, each in a process of its own.
func startCluster(t *testing.T) *localcluster.Cluster {
	t.Helper()
	testrun.NeedsServer(t, "ZooKeeper")
	waltz, err := built.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	cluster, err := localcluster.New(localcluster.Options{
		Dir: filepath.Join(t.TempDir(), "cluster"), Waltz: waltz,
		Storages: 3, Replicas: 3, Servers: 2, Partitions: 2, Temporary: true,
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, p := range cluster.All() {
			if t.Failed() {
				t.Log(p.LastWords())
			}
			require.NoError(t, p.Signal(syscall.SIGKILL))
			require.NoError(t, p.Stop())
		}
	})

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	require.NoError(t, cluster.Start(ctx))
	return cluster
}
