//go:build compat

package compat

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/torture/localcluster"
)

// A release's servers have no names of kinds, and start on metadata that has some.
func TestNamesOfKinds(t *testing.T) {
	eachLayout(t, func(t *testing.T, old, now *release, layout localcluster.Layout) {
		c := newCluster(t, now, layout)
		require.NoError(t, c.Start(patient(t)))
		order := func() string {
			run(t, now.waltz(t), "log", "append", "--log", c.Address, "--header", "ordered", "cup")
			return run(t, now.waltz(t), "log", "read", "--log", c.Address)
		}
		require.Regexp(t, `0 +ordered .* cup\n$`, order())
		require.Regexp(t, `0 +1704846277 .* cup\n$`, run(t, old.waltz(t), "log", "read", "--log", c.Address))

		for _, p := range slices.Concat(c.Servers, c.Storages) {
			_, err := p.Kill(patient(t))
			require.NoError(t, err)
			p.Program = old.waltz(t)
		}
		require.NoError(t, c.Start(patient(t)))
		awaitHealth(t, old, c)
		require.Regexp(t, `1 +1704846277 .* cup\n$`, order())
	})
}
