package passed

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func git(t *testing.T, args ...string) {
	t.Helper()
	testrun.NeedsBuildTools(t)
	args = append([]string{"-c", "user.name=a", "-c", "user.email=a@example.com"}, args...)
	out, err := exec.Command("git", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestPartsBelongToACommit(t *testing.T) {
	t.Chdir(t.TempDir())
	git(t, "init", "-q")
	require.NoError(t, os.WriteFile(".gitignore", []byte("/bin/\n"), 0o644))
	git(t, "add", ".")
	git(t, "commit", "-q", "-m", "one")
	const file = "bin/passed"
	open := func() *Parts {
		t.Helper()
		p, err := Open(file)
		require.NoError(t, err)
		return p
	}

	p, other := open(), open() // two runs that overlap
	require.False(t, p.Has("a"))
	require.NoError(t, p.Add("a"))
	require.NoError(t, other.Add("b c"))
	p = open()
	require.True(t, p.Has("a"))
	require.True(t, p.Has("b c"))
	require.False(t, p.Has("b"))

	// A part that passes with uncommitted changes has not passed for the commit.
	require.NoError(t, os.WriteFile("x", nil, 0o644))
	require.NoError(t, p.Add("d"))
	require.False(t, open().Has("a"))
	require.NoError(t, os.Remove("x"))
	require.True(t, open().Has("a"))
	require.False(t, open().Has("d"))

	git(t, "commit", "-q", "--allow-empty", "-m", "two")
	require.False(t, open().Has("a"))
}
