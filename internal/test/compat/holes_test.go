//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// A release accepts the loss of its archive's packs, which gives the backup format 3. The checkout knows
// the hole from the metadata and from the backup, and continues and restores that backup.
func TestHoles(t *testing.T) {
	eachBaseline(t, checkHoles, func(t *testing.T, old, now *release) {
		c := newCluster(t, old, localcluster.OneServer)
		require.NoError(t, c.Start(patient(t)))
		archive := filepath.Join(t.TempDir(), "archive")
		retention := func(flags ...string) {
			run(t, old.waltz(t), append([]string{"cluster", "retention", "--server", c.Servers[0].Address}, flags...)...)
		}

		retention("--retention", "2MiB", "--archive", archive)
		exceedRetention(t, c.Address)
		report(t, old, "backup", "run", "--log", c.Address, "--to", archive)
		awaitRetention(t, old, c, func(r retained) bool { return r.LocalStart > 0 })
		retention("--retention", "none")

		report(t, old, "backup", "prune", "--from", archive, "--keep", "0")
		require.NoError(t, os.RemoveAll(filepath.Join(archive, "packs")))
		retention("--accept-archive-loss", "1000", "--allow-holes")
		report(t, old, "backup", "run", "--log", c.Address, "--to", archive, "--repair")
		before := report(t, old, "backup", "verify", "--from", archive)

		killAndStart(t, c, now)
		require.Equal(t, before, report(t, now, "backup", "verify", "--from", archive))
		run(t, now.waltz(t), "log", "append", "--log", c.Address, "--partition", "0", "added")
		require.Equal(t, 1, report(t, now, "backup", "run", "--log", c.Address, "--to", archive).Added)
		restored := filepath.Join(t.TempDir(), "log")
		report(t, now, "restore", "--from", archive, "--dir", restored)

		for _, log := range []string{c.Address, "file://" + restored} {
			_, err := try(patient(t), now.waltz(t), "log", "read", "--log", log, "--partition", "0", "--from", "0")
			require.ErrorContains(t, err, "transactions 0 to ")
			require.Contains(t, run(t, now.waltz(t), "log", "read", "--log", log, "--partition", "0", "--from", "39"), "added")
		}

		_, err := try(patient(t), old.waltz(t), "log", "read", "--log", "file://"+restored, "--partition", "0", "--from", "0")
		require.ErrorContains(t, err, "transactions 0 to ", "after a rollback")
	})
}
