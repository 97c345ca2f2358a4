//go:build compat

package compat

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// A release's servers start on metadata with names of kinds. A release that knows no names shows the
// header.
func TestNamesOfKinds(t *testing.T) {
	eachLayout(t, checkKindNames, func(t *testing.T, old, now *release, layout localcluster.Layout) {
		shown := "ordered"
		if old.name == secondRelease {
			shown = "1704846277"
		}
		c := newCluster(t, now, layout)
		require.NoError(t, c.Start(patient(t)))
		order := func() string {
			run(t, now.waltz(t), "log", "append", "--log", c.Address, "--header", "ordered", "cup")
			return run(t, now.waltz(t), "log", "read", "--log", c.Address)
		}
		require.Regexp(t, `0 +ordered .* cup\n$`, order())
		require.Regexp(t, `0 +`+shown+` .* cup\n$`, run(t, old.waltz(t), "log", "read", "--log", c.Address))

		killAndStart(t, c, old)
		awaitHealth(t, old, c)
		require.Regexp(t, `1 +`+shown+` .* cup\n$`, order())
	})
}
