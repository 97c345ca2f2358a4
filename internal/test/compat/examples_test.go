//go:build compat

package compat

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The examples of a release compile with today's library. They are a module of their own here, as a
// user's copy would be. They are not linked.
//
// A workspace shares the compiled library with the other tests. With a replace directive, the library would
// have a version, which -trimpath makes a part of each package's key in the build cache.
func TestExamples(t *testing.T) {
	eachBaseline(t, checkExamples, func(t *testing.T, old, now *release) {
		dir := t.TempDir()
		const script = `set -e; cd "$1"; cp -r "$2/examples" "$2/go.mod" "$2/go.sum" .
			find . -name '*_test.go' -delete
			find . -name '*.go' -exec sed -i.old "s,\"$4/examples/,\"example.com/copy/examples/," {} +
			go mod edit -module example.com/copy
			go work init . "$3"`
		run(t, "bash", "-c", script, "bash", dir, old.source, now.source, module)
		for _, tag := range []string{"", "postgres", "mysql"} {
			compiled, err := try(t.Context(), "go", "-C", dir, "list", "-export", "-tags="+tag, "./examples/...")
			require.NoError(t, err, "what was written against %s would break; add and deprecate instead", old.name)
			require.Contains(t, compiled, "example.com/copy/examples/ledger\n")
		}
	})
}
