//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/process"
	"github.com/waltz-log/waltz/internal/torture/localcluster"
)

// retained is a partition in the result of cluster retention.
type retained struct {
	LocalStart int    `json:"local_start"`
	WaitsFor   string `json:"trim_waits_for"`
}

// awaitRetention waits until the state of partition 0 is as wanted, and returns it.
func awaitRetention(t *testing.T, now *release, c *localcluster.Cluster, want func(retained) bool) (p retained) {
	t.Helper()
	require.NoError(t, process.Until(patient(t), nil, func(context.Context) error {
		out, err := try(t.Context(), now.waltz(t), "cluster", "retention", "--server", c.Servers[0].Address, "-o", "json")
		if err != nil {
			return err
		}
		if p = decode[struct{ Partitions []retained }](t, out).Partitions[0]; !want(p) {
			return errors.New(out)
		}
		return nil
	}))
	return p
}

// Trimming waits for the processes of the last release without retention. Afterwards they refuse
// the data by name, and that release's clients still read the whole log.
func TestRetention(t *testing.T) {
	t.Parallel()
	old, now := find(t, thirdRelease), find(t, checkout)
	c := newCluster(t, now, localcluster.WithZooKeeper)
	c.Servers = c.Servers[:2]
	late := map[string]*localcluster.Process{"upgrade-waltz-to-serve-or-operate-it": c.Servers[1], "newer format": c.Storages[2]}
	for _, p := range late {
		p.Program = old.waltz(t)
	}
	require.NoError(t, c.Start(patient(t)))
	dir := t.TempDir()
	archive := filepath.Join(dir, "archive")
	run(t, now.waltz(t), "cluster", "retention", "--server", c.Servers[0].Address, "--retention", "2MiB", "--archive", archive)

	var rows []byte
	for n := range 40 {
		rows = fmt.Appendf(rows, "{\"n\":%d,\"text\":%q}\n", n, strings.Repeat("x", 64<<10))
	}
	file := filepath.Join(dir, "rows.jsonl")
	require.NoError(t, os.WriteFile(file, rows, 0o600))
	run(t, now.waltz(t), "log", "import", "--log", c.Address, "--partition", "0", file)
	pay(t, now, c.Address, 1)
	stored := records(t, old, c.Address)
	start(t, now.waltz(t), "backup", "run", "--log", c.Address, "--to", archive, "--follow")

	for _, p := range []*localcluster.Process{c.Servers[1], c.Storages[2]} {
		waiting := awaitRetention(t, now, c, func(r retained) bool { return strings.Contains(r.WaitsFor, " "+p.Name) })
		require.Contains(t, waiting.WaitsFor, "must run a release that can trim")
		require.Zero(t, waiting.LocalStart)
		require.NoError(t, c.Restart(patient(t), p.Name, now.waltz(t)))
	}
	awaitRetention(t, now, c, func(r retained) bool { return r.LocalStart > 0 })
	require.True(t, slices.Equal(stored, records(t, old, c.Address)), "the old client reads other transactions")

	require.NoError(t, process.Until(patient(t), nil, func(ctx context.Context) error {
		_, err := try(ctx, now.waltz(t), "storage", "checksum", "--storage", c.Storages[2].Address, "--partition", "0", "--from", "0", "--to", "0")
		if err == nil || !strings.Contains(err.Error(), "trimmed") {
			return errors.Join(errors.New("the last storage node has not trimmed yet"), err)
		}
		return nil
	}))
	for refusal, p := range late {
		_, err := p.Kill(patient(t))
		require.NoError(t, err)
		p.Program = old.waltz(t)
		require.NoError(t, p.Start())
		require.NoError(t, process.Until(patient(t), nil, func(context.Context) error {
			if _, running := p.Pid(); running || !strings.Contains(p.LastWords(), refusal) {
				return fmt.Errorf("%s has not refused: %s", p.Name, p.LastWords())
			}
			return nil
		}))
	}
}
