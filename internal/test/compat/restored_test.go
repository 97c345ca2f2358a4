//go:build compat

package compat

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A release serves a log that the checkout has restored, even if it knows nothing of restores.
func TestReleaseServesARestoredLog(t *testing.T) {
	eachBaseline(t, checkRestoredLog, func(t *testing.T, old, now *release) {
		dir := t.TempDir()
		d := start(t, old.waltz(t), "dev", "--dir", dir+"/old", "--listen", "127.0.0.1:0", "--log-level", "error")
		d.says(t, "waltz://", 1)
		d.stop(t)
		run(t, old.waltz(t), "log", "append", "--log", "file://"+dir+"/old", "cup")
		run(t, now.waltz(t), "backup", "run", "--log", "file://"+dir+"/old", "--to", dir+"/backup")
		run(t, now.waltz(t), "restore", "--from", dir+"/backup", "--dir", dir+"/new")
		run(t, old.waltz(t), "log", "append", "--log", "file://"+dir+"/new", "pen")
		for _, r := range []*release{old, now} {
			require.Regexp(t, `(?s) cup\n.* pen\n$`, run(t, r.waltz(t), "log", "read", "--log", "file://"+dir+"/new"))
		}
	})
}
