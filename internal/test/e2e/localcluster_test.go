package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// A cluster without ZooKeeper keeps its log when each process is restarted with another program.
func TestLocalClusterRestartsWithAnotherProgram(t *testing.T) {
	testrun.Long(t)
	for name, layout := range map[string]localcluster.Layout{"one_server": localcluster.OneServer, "dev": localcluster.Dev} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), patience())
			defer cancel()
			o := localcluster.Options{Dir: t.TempDir(), Waltz: command(t, "./cmd/waltz"), Layout: layout, Storages: 3, Partitions: 2, Temporary: true}
			c, err := localcluster.New(o)
			require.NoError(t, err)
			defer func() { require.NoError(t, c.Stop()) }()
			require.NoError(t, c.Start(ctx))
			logID := func() any {
				client, err := waltz.Dial(ctx, c.Address, waltz.Options{})
				require.NoError(t, err)
				defer func() { require.NoError(t, client.Close()) }()
				_, err = client.HighWaterMark(ctx, 1)
				require.NoError(t, err)
				return client.LogID()
			}
			before := logID()

			other := filepath.Join(t.TempDir(), "other")
			require.NoError(t, os.Symlink(o.Waltz, other))
			for _, p := range c.All() {
				require.NoError(t, c.Restart(ctx, p.Name, other))
				pid, _ := p.Pid()
				program, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
				require.NoError(t, err)
				require.Equal(t, "other\n", string(program))
			}
			require.Equal(t, before, logID())
			require.ErrorContains(t, c.Restart(ctx, "server-2", other), `no storage or server "server-2"`)
			saved, err := localcluster.Open(o.Dir)
			require.NoError(t, err)
			require.Equal(t, other, saved.Servers[0].Program)
		})
	}
}
