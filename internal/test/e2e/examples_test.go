package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// exampleDir returns the folder of an example that is not in Go. Only the Go tool reads the overlay
// of scripts/mutants, so a mutant gets a copy of the folder with its changed files.
func exampleDir(t testing.TB, name string) string {
	original := filepath.Join("../../../examples", name)
	mutant := os.Getenv("WALTZ_MUTANT_DIR")
	if mutant == "" {
		return original
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(original)))
	changed, err := filepath.Glob(filepath.Join(mutant, "examples", name, "*"))
	require.NoError(t, err)
	for _, file := range changed {
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, filepath.Base(file)), content, 0o600))
	}
	return dir
}

// place is where a transaction is in the log. The services answer with it.
type place struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`
}

// example returns an instance of a program in the folder examples. It is not started yet.
func example(t testing.TB, name string, args ...string) *instance {
	addr := dbtest.FreeAddress(t)
	return &instance{t: t, name: name, url: "http://" + addr, argv: append([]string{command(t, "./examples/"+name), "-listen", addr}, args...)}
}

// terminate stops instances in order.
func terminate(t testing.TB, all ...*instance) {
	http.DefaultClient.CloseIdleConnections()
	for _, i := range all {
		require.NoError(t, i.process.Signal(syscall.SIGINT)) // it skips the delay for load balancers
	}
	for _, i := range all {
		i.process.wait(t)
	}
}

// paced calls request with the next numbers, about 100 times a second, until stop is called.
func paced(t testing.TB, numbers *atomic.Int64, request func(n int64)) (stop func()) {
	var callers sync.WaitGroup
	tick, stopped := time.NewTicker(10*time.Millisecond), make(chan struct{})
	for range 8 {
		callers.Go(func() {
			for {
				select {
				case <-stopped:
					return
				case <-tick.C:
					request(numbers.Add(1))
				}
			}
		})
	}
	stop = sync.OnceFunc(func() { close(stopped); callers.Wait(); tick.Stop() })
	t.Cleanup(stop)
	return stop
}
