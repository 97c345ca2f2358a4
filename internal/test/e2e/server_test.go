package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/callers"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// devServer is a `waltz dev` process with a folder and an address of its own.
type devServer struct {
	t          testing.TB
	binary     string
	dir        string
	addr       string
	partitions int
	in         launch
	process    *child
	starts     int
}

func newServer(t testing.TB, partitions int) *devServer {
	t.Helper()
	s := unstarted(t, partitions, command)
	s.start()
	return s
}

// unstarted returns a server that has not started yet. build builds its command.
func unstarted(t testing.TB, partitions int, build func(testing.TB, string) string) *devServer {
	t.Helper()
	return &devServer{
		t: t, binary: build(t, "./cmd/waltz"), dir: filepath.Join(t.TempDir(), "log"),
		addr: dbtest.FreeAddress(t), partitions: partitions,
	}
}

// start starts the server and waits until it is ready.
func (s *devServer) start() {
	s.t.Helper()
	s.launch()
	s.ready()
}

// launch starts the server and does not wait.
func (s *devServer) launch() {
	s.t.Helper()
	s.starts++
	argv := s.command()
	s.process = startIn(s.t, s.in, fmt.Sprintf("waltz dev, start %d", s.starts), nil, argv[0], argv[1:]...)
}

// command returns the command line that runs the server.
func (s *devServer) command() []string {
	return []string{s.binary, "dev", "--dir", s.dir, "--listen", s.addr, "--partitions", strconv.Itoa(s.partitions)}
}

func (s *devServer) ready() {
	s.t.Helper()
	address := regexp.MustCompile(regexp.QuoteMeta(s.addr))
	s.process.line(s.t, "the line that tells the address", func(line string) (string, bool) {
		return line, address.MatchString(line)
	})
}

// kill kills the server with SIGKILL.
func (s *devServer) kill() { s.process.kill() }

func (s *devServer) url() string { return "waltz://" + s.addr }

// client returns a new client of the server. The test must close it.
func (s *devServer) client(o waltz.Options) *waltz.Client {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	c, err := waltz.Dial(ctx, s.url(), o)
	require.NoError(s.t, err)
	return c
}

func (s *devServer) logs() map[waltz.Partition][]history.Entry { return logsAt(s.t, s.url()) }

// logsAt reads every partition from the start to its high-water mark.
func logsAt(t testing.TB, url string) map[waltz.Partition][]history.Entry {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	c, err := waltz.Dial(ctx, url, waltz.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	out := make(map[waltz.Partition][]history.Entry)
	for i := range c.Partitions() {
		p := waltz.Partition(i)
		mark, err := c.HighWaterMark(ctx, p)
		require.NoError(t, err)
		out[p] = []history.Entry{}
		for tx, err := range c.Read(ctx, p, 0, mark) {
			require.NoError(t, err)
			out[p] = append(out[p], callers.Entry(&tx))
		}
		require.Len(t, out[p], int(mark)+1)
	}
	return out
}

// recordings reads the recordings of several workers into one history.
func recordings(t testing.TB, jobs ...job) *history.History {
	t.Helper()
	var h history.History
	for _, j := range jobs {
		f, err := os.Open(j.Record)
		require.NoError(t, err)
		require.NoError(t, h.Add(f), j.Name)
		require.NoError(t, f.Close())
	}
	return &h
}
