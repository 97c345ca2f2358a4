package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// ZooKeeper is killed, comes back without its data, and is rebuilt. No server restarts. Appends and
// a backup go on at each stage, and afterwards partitions move again.
func TestLogServesThroughTheLossOfZooKeepersData(t *testing.T) {
	testrun.Long(t)
	s := startServers(t, 3)
	backup := filepath.Join(t.TempDir(), "backup")
	must := func(args ...string) {
		t.Helper()
		stdout, stderr, code := output(t, command(t, "./cmd/waltz"), args...)
		require.Zero(t, code, "%s\n%s", stdout, stderr)
	}
	load := s.load(1, 1)
	serves := func() {
		t.Helper()
		load.goesOn(20)
		must("backup", "run", "--log", s.url(), "--to", backup)
	}
	serves()

	_, err := s.ZooKeeper.Kill(t.Context())
	require.NoError(t, err)
	serves()
	status := statustest.New(t, &commands, "--log", s.url())
	status.Turns(runbook.Metadata, "stop nothing")
	statustest.New(t, &commands, "--log", s.Address, "--timeout", "1s").Turns(runbook.LogUnavailable, "no connection to ZooKeeper")

	data := filepath.Join(filepath.Dir(s.ZooKeeper.Log()), "zookeeper")
	require.DirExists(t, data)
	require.NoError(t, os.RemoveAll(data))
	require.NoError(t, s.ZooKeeper.Start())
	ctx, cancel := context.WithTimeout(t.Context(), patience())
	defer cancel()
	require.NoError(t, s.AwaitZooKeeper(ctx))
	for _, server := range s.Servers {
		eventually(t, server.Name+" has met the empty ZooKeeper", func() bool {
			logged, _ := os.ReadFile(server.Log())
			return strings.Contains(string(logged), "has lost the cluster")
		})
	}
	serves()
	status.Turns(runbook.Metadata, "Don't create a new cluster")

	rebuild := []string{"cluster", "rebuild-metadata", "--zk", s.ZooKeeper.Address}
	for _, p := range s.Storages {
		rebuild = append(rebuild, "--storage", p.Name+"="+p.Address)
	}
	must(rebuild...)
	serves()
	status.TurnsGreen()

	require.NoError(t, s.Servers[0].Stop())
	serves()
	load.stop()
	must("backup", "verify", "--from", backup)
}
