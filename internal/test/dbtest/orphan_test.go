package dbtest_test

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const orphanEnv = "WALTZ_DBTEST_ORPHAN"

// TestOrphan is the process that TestServersEndWithAKilledProcess kills.
func TestOrphan(t *testing.T) {
	if os.Getenv(orphanEnv) == "" {
		return
	}
	pg, maria := dbtest.PostgreSQL(t), dbtest.MariaDB(t)
	require.NoError(t, maria.Pause())
	fmt.Printf("%s\n%s\n%s\n", pg.Addr(), maria.Addr(), os.Getenv("TMPDIR"))
	select {}
}

// When a test process is killed, its servers end and their folders are removed, even if a
// server is paused.
func TestServersEndWithAKilledProcess(t *testing.T) {
	testrun.Long(t)
	dir, err := os.MkdirTemp("", "waltz-orphan-") //nolint:usetesting // other users can't enter the parent folder of t.TempDir
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o777)) // the servers may run as another user
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	c := exec.Command(os.Args[0], "-test.run=^TestOrphan$")
	c.Env = append(os.Environ(), orphanEnv+"=1", "TMPDIR="+dir, "WALTZ_TEST_SERVERS_DIR="+dir, "WALTZ_TEST_RUN_DIR=")
	out, err := c.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, c.Start())
	lines := bufio.NewScanner(out)
	var addresses []string
	for len(addresses) < 2 && lines.Scan() {
		addresses = append(addresses, lines.Text())
	}
	require.Len(t, addresses, 2)
	require.NoError(t, c.Process.Kill())
	_ = c.Wait() // the error says that it was killed
	for _, a := range addresses {
		require.Eventually(t, func() bool {
			conn, err := net.DialTimeout("tcp", a, time.Second)
			if err == nil {
				conn.Close()
			}
			return err != nil
		}, 30*time.Second, 20*time.Millisecond, a)
	}
	require.Eventually(t, func() bool {
		left, err := os.ReadDir(dir)
		return err == nil && len(left) == 0
	}, 30*time.Second, 20*time.Millisecond)
}
