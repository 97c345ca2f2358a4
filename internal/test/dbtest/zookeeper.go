package dbtest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// ZooKeeper starts a server for this test only. settings are further lines of its
// configuration. The test may kill it and start it again. The server ends with the test.
//
// A database of a ZooKeeper server is a root path of its own, which exists as soon as
// something is written there.
func ZooKeeper(t testing.TB, settings ...string) *Server {
	t.Helper()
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
			if err := s.close(); err != nil {
				t.Error(err)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return servers
}

// zookeeperJar is where Debian installs ZooKeeper. The jar names all others that it needs,
// except one that writes its log, and some of those for TLS.
const (
	zookeeperJar = "/usr/share/java/zookeeper.jar"
	moreJars     = ":/usr/share/java/slf4j-simple.jar:/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar"
)

// A tick is short, so that tests can have short sessions. All limits are in ticks, except the
// last one.
const zookeeperConfig = `dataDir=data
clientPortAddress=127.0.0.1
clientPort=%d
tickTime=100
initLimit=100
syncLimit=50
maxSessionTimeout=60000
admin.enableServer=false
preAllocSize=256
`

func newZooKeeper(settings ...string) (*Server, error) {
	java, err := program("java")
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(zookeeperJar); err != nil {
		return nil, fmt.Errorf("ZooKeeper is not installed, and these tests need the real one: run \"make install-deps\": %w", err)
	}
	h, err := newHome("zookeeper", "root") // unlike databases, it does not refuse to run as root
	if err != nil {
		return nil, err
	}
	return launch(kind{
		name: "ZooKeeper", scheme: "zk", stop: syscall.SIGTERM, orphan: syscall.SIGKILL,
		command: func(h *home, port int) (*exec.Cmd, error) {
			if err := writeZooKeeperConfig(h, port, settings); err != nil {
				return nil, err
			}
			return h.command(java, "-Xmx64m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xshare:auto",
				"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", zookeeperJar+moreJars, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg"), nil
		},
		ping:      pingZooKeeper,
		databases: func(context.Context, string, string) error { return nil }, // a root path needs no statement
		drop:      "%s",
	}, h)
}

// writeZooKeeperConfig writes the configuration. The setting myid has a file of its own.
func writeZooKeeperConfig(h *home, port int, settings []string) error {
	config := fmt.Sprintf(zookeeperConfig, port)
	for _, line := range settings {
		id, ok := strings.CutPrefix(line, "myid=")
		if !ok {
			config += line + "\n"
			continue
		}
		if err := os.MkdirAll(h.path("data"), 0o700); err != nil {
			return err
		}
		if err := h.write("data/myid", id); err != nil {
			return err
		}
	}
	return h.write("zoo.cfg", config)
}

// pingMax limits one attempt to reach ZooKeeper. If it is just starting, it may accept a
// connection and never answer.
const pingMax = 200 * time.Millisecond

// pingZooKeeper asks a server for its state. A server that has no leader answers, too, but
// says that it serves no requests.
func pingZooKeeper(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, pingMax)
	defer cancel()
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	c, err := new(net.Dialer).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err := io.WriteString(c, "srvr"); err != nil {
		return err
	}
	answer, err := io.ReadAll(c)
	if err == nil && !strings.Contains(string(answer), "Mode: ") {
		err = fmt.Errorf("it is not serving: %q", answer)
	}
	return err
}
