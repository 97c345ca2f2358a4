package dbtest

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/lab/process/zookeeper"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// ZooKeeper starts a server for this test only. settings are further lines of its
// configuration. The test may kill it and start it again. The server ends with the test.
//
// A database of a ZooKeeper server is a root path of its own, which exists as soon as
// something is written there.
func ZooKeeper(t testing.TB, settings ...string) *Server {
	t.Helper()
	testrun.NeedsServer(t, "ZooKeeper")
	return own(t, func() (*Server, error) { return newZooKeeper(settings...) })
}

// SecureZooKeeper is like ZooKeeper, and the server also has a port for TLS, which it returns as
// host:port. There it takes only clients with a certificate. The arguments are names of PEM files.
func SecureZooKeeper(t testing.TB, ca, cert, key string) string {
	t.Helper()
	var store []byte
	for _, file := range []string{key, cert} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		store = append(store, text...)
	}
	file, port := filepath.Join(t.TempDir(), "server.pem"), FreePort(t)
	if err := os.WriteFile(file, store, 0o600); err != nil {
		t.Fatal(err)
	}
	ZooKeeper(t,
		"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory", fmt.Sprintf("secureClientPort=%d", port), "secureClientPortAddress=127.0.0.1",
		"ssl.keyStore.type=PEM", "ssl.keyStore.location="+file, "ssl.trustStore.type=PEM", "ssl.trustStore.location="+ca,
	)
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// ZooKeepers starts an ensemble of three servers for this test only. The test may kill
// them and start them again.
func ZooKeepers(t testing.TB) []*Server {
	t.Helper()
	testrun.NeedsServer(t, "ZooKeeper")
	var peers []string
	for i := range 3 {
		peers = append(peers, fmt.Sprintf("server.%d=127.0.0.1:%d:%d", i+1, FreePort(t), FreePort(t)))
	}
	servers := make([]*Server, len(peers))
	var starting errgroup.Group
	for i := range servers {
		starting.Go(func() (err error) { // none of them answers before two are there
			servers[i], err = newZooKeeper(slices.Concat(peers, []string{"myid=" + strconv.Itoa(i+1)})...)
			return err
		})
	}
	err := starting.Wait()
	t.Cleanup(func() {
		for _, s := range servers {
			if s == nil {
				continue
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return servers
}

// zookeeperTick is short, so that tests can have short sessions.
const zookeeperTick = 100 * time.Millisecond

func newZooKeeper(settings ...string) (*Server, error) {
	h, err := newHome("zookeeper", "root") // unlike databases, it does not refuse to run as root
	if err != nil {
		return nil, err
	}
	return launch(kind{
		name: "ZooKeeper", scheme: "zk", stop: syscall.SIGTERM, orphan: syscall.SIGKILL,
		command: func(h *home, port int) (*exec.Cmd, error) {
			java, args, err := zookeeper.Prepare(zookeeper.Config{Dir: h.path("data"), Port: port, Tick: zookeeperTick, Settings: settings})
			return h.command(java, args...), err
		},
		ping: func(ctx context.Context, address string) error {
			u, err := url.Parse(address)
			if err != nil {
				return err
			}
			return zookeeper.Ping(ctx, u.Host)
		},
		databases: func(context.Context, string, string) error { return nil }, // a root path needs no statement
		drop:      "%s",
	}, h)
}
