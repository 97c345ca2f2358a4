//go:build browser

package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// TestMain puts the command waltz into PATH.
func TestMain(m *testing.M) {
	var programs testrun.Programs
	defer programs.Remove()
	file, err := programs.Path("./cmd/waltz", testrun.ProgramFlags()...)
	if err != nil {
		panic(err)
	}
	os.Setenv("PATH", filepath.Dir(file)+string(os.PathListSeparator)+os.Getenv("PATH"))
	m.Run()
}

// program is a running waltz dev or waltz gateway.
type program struct {
	*process.Child
	Address string // of dev's log
	URL     string
}

func start(t testing.TB, args ...string) *program { return startWith(t, nil, args...) }

// startWith is like start, with further variables.
func startWith(t testing.TB, variables []string, args ...string) *program {
	cmd := exec.Command("waltz", append(args, "--output", "json")...)
	cmd.Env = append(cmd.Environ(), variables...)
	log, lines := filepath.Join(t.TempDir(), "log"), make(chan string, 1)
	child, err := process.Start(cmd, process.Options{Log: log, Orphan: syscall.SIGKILL, Line: func(line string) { lines <- line }})
	require.NoError(t, err)
	t.Cleanup(func() { child.Kill() })
	p := &program{Child: child}
	select {
	case line := <-lines:
		require.NoError(t, json.Unmarshal([]byte(line), p))
	case <-child.Ended():
		t.Fatal(process.Tail(log, 20))
	}
	return p
}

func startDev(t testing.TB, partitions int, flags ...string) *program {
	return start(t, append([]string{"dev", "--dir", t.TempDir(), "--listen", "127.0.0.1:0", "--partitions", fmt.Sprint(partitions)}, flags...)...)
}

func startGateway(t testing.TB, log string, flags ...string) *program {
	return start(t, append([]string{"gateway", "--log", log, "--http-listen", "127.0.0.1:0"}, flags...)...)
}

// startCluster starts ZooKeeper, three storage nodes and two servers.
func startCluster(t testing.TB, partitions int) *localcluster.Cluster {
	path, err := exec.LookPath("waltz")
	require.NoError(t, err)
	c, err := localcluster.New(localcluster.Options{Dir: t.TempDir(), Waltz: path, Storages: 3, Servers: 2, Partitions: partitions, Replicas: 3, Temporary: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Stop()) })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, c.Start(ctx))
	return c
}

func dial(t testing.TB, address string) *waltz.Client {
	c, err := waltz.Dial(t.Context(), address, waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

// sh runs a command that a page has shown, and returns what it prints.
func sh(t testing.TB, command string) string {
	out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput()
	require.NoError(t, err, "%s\n%s", command, out)
	return string(out)
}

// fillLog appends small transactions to a partition. One in 100,000 takes the lock account:7.
func fillLog(t testing.TB, c *waltz.Client, p waltz.Partition, n int) {
	require.NoError(t, c.DeclareKinds(t.Context(), "ticked"))
	header := waltz.NewKind[int]("ticked").Header
	for done := 0; done < n; {
		batch := make([]waltz.Transaction, min(n-done, 5000))
		for i := range batch {
			if batch[i] = (waltz.Transaction{Header: header, Data: fmt.Appendf(nil, `{"n":%d}`, done+i)}); (done+i)%100_000 == 7 {
				batch[i].Locks = []waltz.Lock{waltz.LockName("account").ID(7).Append()}
			}
		}
		ids, err := c.AppendBatch(t.Context(), p, batch)
		require.NoError(t, err)
		done += len(ids)
	}
}
