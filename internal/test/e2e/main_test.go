package e2e

import (
	"fmt"
	"os"
	"testing"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var servers dbtest.Servers // for tests that don't kill them

func TestMain(m *testing.M) {
	if job := os.Getenv(workerEnv); job != "" {
		if err := work(job); err != nil {
			fmt.Fprintln(os.Stderr, "worker:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	code := servers.Run(m)
	commands.Remove()
	os.Exit(code)
}

// sized returns the count for this run, and the name of the sub-test with this count.
func sized(short, check, soak int, what string) (int, string) {
	n := testrun.Size(short, check, soak)
	return n, fmt.Sprintf("%d_%s", n, what)
}
