//go:build compat

package compat

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The examples of a release compile with today's library. They are a module of their own here, as a
// user's copy would be. They are not linked.
func TestExamples(t *testing.T) {
	eachBaseline(t, checkExamples, func(t *testing.T, old, now *release) {
		dir := t.TempDir()
		const script = `set -e; cd "$1"; cp -r "$2/examples" "$3/go.mod" "$3/go.sum" .; cat "$2/go.sum" >>go.sum
			find . -name '*_test.go' -delete
			find . -name '*.go' -exec sed -i.old "s,\"$4/examples/,\"example.com/copy/examples/," {} +
			go mod edit -module example.com/copy -require "$4@v0.0.0" -replace "$4=$3"`
		run(t, "bash", "-c", script, "bash", dir, old.source, now.source, module)
		for _, tag := range []string{"", "postgres", "mysql"} {
			compiled, err := try(t.Context(), "go", "-C", dir, "list", "-mod=mod", "-export", "-tags="+tag, "./examples/...")
			require.NoError(t, err, "what was written against %s would break; add and deprecate instead", old.name)
			require.Contains(t, compiled, "example.com/copy/examples/ledger\n")
		}
	})
}
