// Package zookeeper knows how a ZooKeeper server is started on this machine, and when it is ready.
package zookeeper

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

// jar is where Debian installs ZooKeeper. It names all other jars that it needs, except the one
// that writes its log, and some of those for TLS.
const (
	jar      = "/usr/share/java/zookeeper.jar"
	moreJars = ":/usr/share/java/slf4j-simple.jar:/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar"
)

// Config describes a server.
type Config struct {
	Dir      string        // folder of its data, as an absolute path; the configuration is Dir + ".cfg"
	Port     int           // for clients, on 127.0.0.1
	Tick     time.Duration // a session lasts at least two ticks
	Settings []string      // further lines of the configuration; myid=N goes into a file of its own
}

const config = `dataDir=%s
clientPortAddress=127.0.0.1
clientPort=%d
tickTime=%d
initLimit=100
syncLimit=50
maxSessionTimeout=60000
admin.enableServer=false
preAllocSize=256
`

// Prepare writes the configuration, and returns the program and the arguments that run the server.
func Prepare(c Config) (java string, args []string, err error) {
	if java, err = exec.LookPath("java"); err == nil {
		_, err = os.Stat(jar)
	}
	if err != nil {
		return "", nil, fmt.Errorf("ZooKeeper is not installed; make install-deps installs it: %w", err)
	}
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return "", nil, err
	}
	file, text := c.Dir+".cfg", fmt.Appendf(nil, config, c.Dir, c.Port, c.Tick.Milliseconds())
	for _, line := range c.Settings {
		if id, ok := strings.CutPrefix(line, "myid="); !ok {
			text = fmt.Appendln(text, line)
		} else if err := os.WriteFile(filepath.Join(c.Dir, "myid"), []byte(id), 0o644); err != nil {
			return "", nil, err
		}
	}
	return java, []string{
		"-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xshare:auto",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", jar + moreJars, "org.apache.zookeeper.server.quorum.QuorumPeerMain", file,
	}, os.WriteFile(file, text, 0o644)
}

// pingMax limits one attempt to reach a server. If it is just starting, it may accept a connection
// and never answer.
const pingMax = 200 * time.Millisecond

// Ping returns nil if the server at host:port serves requests. One that has no leader does not.
func Ping(ctx context.Context, address string) error {
	answer, err := describe(ctx, address)
	if err == nil && !strings.Contains(answer, "Mode: ") {
		err = fmt.Errorf("it is not serving: %q", answer)
	}
	return err
}

// Leads reports whether the server at host:port says soon that it is the leader.
func Leads(ctx context.Context, address string) bool {
	answer, _ := describe(ctx, address) // without an answer, it leads nobody
	return strings.Contains(answer, "Mode: leader")
}

func describe(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, pingMax)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err := io.WriteString(c, "srvr"); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(c)
	return string(answer), err
}
