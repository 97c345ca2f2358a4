package process

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// shell starts a script in a folder, and returns when that has printed its one line.
func shell(t *testing.T, dir, script string) (*Child, string) {
	cmd, line := exec.Command("sh", "-c", script), make(chan string, 1)
	cmd.Dir = dir
	c, err := Start(cmd, Options{Line: func(s string) { line <- s }, Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.KillAll(context.WithoutCancel(t.Context()))) })
	return c, <-line
}

func TestOutputAndExitCode(t *testing.T) {
	var lines []string
	o := Options{Log: filepath.Join(t.TempDir(), "log"), Line: func(s string) { lines = append(lines, s) }}
	c, err := Start(exec.Command("sh", "-c", `printf 'a\n\nb'; printf '1\n2\n3\n' >&2; exit 3`), o)
	require.NoError(t, err)
	require.EqualError(t, c.Wait(t.Context()), "exit status 3")
	require.Equal(t, 3, c.State().ExitCode())
	require.Equal(t, []string{"a", "", "b"}, lines)
	require.Equal(t, "2\n3", Tail(o.Log, 2))
	require.False(t, c.Kill())
	require.EqualError(t, Until(t.Context(), c.Alive, func(context.Context) error { return io.EOF }), "it has ended: EOF")

	_, err = Start(exec.Command(filepath.Join(t.TempDir(), "missing")), o)
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestStopGivesUpWithItsContext(t *testing.T) {
	c, _ := shell(t, "", "trap '' TERM; echo; exec sleep 1000")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, c.Stop(ctx, syscall.SIGTERM), context.Canceled)
	require.Nil(t, c.State())
	require.NoError(t, c.Stop(t.Context(), syscall.SIGKILL))
	require.False(t, c.Alive())
}

func TestSignalsReachGrandchildren(t *testing.T) {
	c, line := shell(t, "", "sleep 1000 & echo $!; wait")
	grandchild, err := strconv.Atoi(line)
	require.NoError(t, err)
	require.NoError(t, c.PauseAll(t.Context()))
	require.True(t, Paused(c.Pid()) && Paused(grandchild))
	require.NoError(t, c.ResumeAll())
	require.False(t, Paused(c.Pid()) || Paused(grandchild))
	require.NoError(t, c.KillAll(t.Context()))
	require.False(t, c.Alive() || RunsIn(grandchild, "."))
}

func TestRunsIn(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(t.TempDir(), link))
	c, _ := shell(t, link, "echo; exec sleep 1000")
	require.True(t, RunsIn(c.Pid(), link))
	require.False(t, RunsIn(c.Pid(), t.TempDir()))
	require.True(t, c.Kill())
	require.False(t, RunsIn(c.Pid(), link))
}

// A process that has ended never seems to run again, while its parent waits for it.
func TestGone(t *testing.T) {
	for s, want := range map[status]bool{
		{state: "S", threads: 1}: false, {state: "Z", threads: 2}: false,
		{state: "Z", threads: 1}: true, {state: "X", threads: 1}: true, {state: "X"}: true, {}: true,
	} {
		require.Equal(t, want, s.gone(), s)
	}
}
