package localcluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// zookeeperJar is where Debian installs ZooKeeper. The jar names all others that it needs,
// except the one that writes its log.
const (
	zookeeperJar = "/usr/share/java/zookeeper.jar"
	loggerJar    = "/usr/share/java/slf4j-simple.jar"
)

// The ticks are short, so that a dead server is noticed soon. All limits are in ticks.
const zookeeperConfig = `dataDir=%s
clientPortAddress=127.0.0.1
clientPort=%s
tickTime=500
maxSessionTimeout=60000
admin.enableServer=false
preAllocSize=1024
`

// planZooKeeper writes the configuration and sets how the process is started.
func (c *Cluster) planZooKeeper() error {
	java, err := exec.LookPath("java")
	if err == nil {
		_, err = os.Stat(zookeeperJar)
	}
	if err != nil {
		return fmt.Errorf("ZooKeeper is not installed; make install-deps installs it: %w", err)
	}
	_, port, err := net.SplitHostPort(c.ZooKeeper.Address)
	if err != nil {
		return err
	}
	config := filepath.Join(c.dir, "zookeeper.cfg")
	c.ZooKeeper.Program = java
	c.ZooKeeper.Args = []string{
		"zookeeper", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xshare:auto",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", zookeeperJar + ":" + loggerJar, "org.apache.zookeeper.server.quorum.QuorumPeerMain", config,
	}
	return os.WriteFile(config, fmt.Appendf(nil, zookeeperConfig, filepath.Join(c.dir, "zookeeper"), port), 0o644)
}

// serves reports whether ZooKeeper serves requests. While it starts, it accepts connections and
// may not answer.
func serves(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err := io.WriteString(c, "srvr"); err != nil {
		return false
	}
	answer, err := io.ReadAll(c)
	return err == nil && strings.Contains(string(answer), "Mode: ")
}
