package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/rpc/secure/securetest"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// configured returns a process whose command line has only its configuration file. The file has
// lines, an address to listen on, and the files of an identity.
func configured(t *testing.T, f waltz.TLS, command, lines string) *member {
	file := filepath.Join(t.TempDir(), "waltz.yaml")
	m := newMember(t, command, "run")
	m.args = []string{command, "run", "--config", file}
	text := fmt.Sprintf("%s\nlisten: %s\noutput: json\nlog-level: error\ntls-ca: %s\ntls-cert: %s\ntls-key: %s\n", lines, m.addr, f.CA, f.Cert, f.Key)
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return m
}

// secured is a cluster in which everybody has a certificate.
type secured struct {
	members
	ca    *securetest.Authority
	files []waltz.TLS // of the server, then of the storages
	dirs  []string    // of the storages
}

// startSecured starts a cluster from configuration files. Its storages take calls only from the
// server and from the operator.
func startSecured(t *testing.T) *secured {
	c := &secured{ca: securetest.New(t, "Waltz")}
	var list []string
	server := c.ca.Issue(t, "waltz-server")
	c.files = append(c.files, server)
	for i := range 3 {
		f := c.ca.Issue(t, fmt.Sprintf("waltz-storage-%d", i+1))
		c.dirs = append(c.dirs, t.TempDir())
		s := configured(t, f, "storage", fmt.Sprintf("name: s%d\ndir: %s\ntls-allow: [waltz-server, operator]", i+1, c.dirs[i]))
		s.start()
		c.storages, c.files = append(c.storages, s), append(c.files, f)
		list = append(list, fmt.Sprintf("s%d=%s", i+1, s.addr))
	}
	c.server = configured(t, server, "server", fmt.Sprintf("metadata: file://%s\ncreate: true\nstorages: [%s]", t.TempDir(), strings.Join(list, ", ")))
	c.key = c.server.start()["cluster_key"].(string)
	return c
}

// inAddress returns the address of a log with the files in it.
func inAddress(addr string, f waltz.TLS) string {
	return fmt.Sprintf("waltz://%s?tls-ca=%s&tls-cert=%s&tls-key=%s", addr, f.CA, f.Cert, f.Key)
}

// follower counts what a subscription delivers.
func startFollower(t *testing.T, c *waltz.Client) (wait func(last waltz.ID)) {
	sub, err := c.Subscribe(t.Context(), waltz.SubscribeOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = sub.Close() })
	return func(last waltz.ID) {
		ctx, cancel := context.WithTimeout(t.Context(), processGiveUp)
		defer cancel()
		for mark := waltz.None; mark < last; {
			b, err := sub.Next(ctx, 0)
			require.NoError(t, err)
			mark = b.HighWaterMark
		}
	}
}

// shows returns the names of the certificate that a process shows now.
func shows(t *testing.T, addr string, f waltz.TLS) []string {
	own, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	require.NoError(t, err)
	conn, err := tls.Dial("tcp", addr, &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	require.NoError(t, err)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].DNSNames
}

// All certificates of a cluster are renewed while it works, and nobody notices.
func TestCertificatesAreRenewedUnderLoad(t *testing.T) {
	testrun.Long(t)
	c := startSecured(t)
	app := c.ca.Issue(t, "app")
	client, err := waltz.Dial(t.Context(), inAddress(c.server.addr, app), waltz.Options{})
	require.NoError(t, err)
	defer client.Close()
	followed := startFollower(t, client)
	h := startHammer(t, client, 8)
	h.more(t, 200)
	for i, f := range c.files {
		next := c.ca.Issue(t, "renewed", "waltz-server") // storages ask for the second name
		securetest.Copy(t, next.Cert, f.Cert)
		if i == 0 { // the key is late, and somebody connects
			require.Equal(t, []string{"waltz-server"}, shows(t, c.server.addr, app))
		}
		securetest.Copy(t, next.Key, f.Key)
	}
	require.Equal(t, "renewed", shows(t, c.server.addr, app)[0])
	require.Equal(t, "renewed", shows(t, c.storages[0].addr, c.files[0])[0])
	for _, s := range c.storages { // the server connects again, with its new certificate
		s.end(syscall.SIGKILL)
		h.more(t, 200)
		s.start()
		h.more(t, 200)
	}
	h.stop(t, client)
	followed(mark(t, client))
	require.Zero(t, c.server.end(syscall.SIGTERM))
}

func TestListeningBeyondLoopbackNeedsTLSOrAFlag(t *testing.T) {
	t.Parallel()
	// The port is taken, so no command opens it to other machines.
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	address := fmt.Sprint("0.0.0.0:", taken.Addr().(*net.TCPAddr).Port)
	procs := fmt.Sprint("--procs=", runtime.GOMAXPROCS(0)) // the commands run in this process

	for _, command := range []string{"dev --dir ", "storage run " + procs + " --dir ", "server run " + procs + " --create --storages s1=" + taken.Addr().String() + " --metadata file://"} {
		dir := t.TempDir()
		args := append(strings.Fields(command+dir+"/new"), "--listen", address)

		commandSays(t, 2, "other machines could reach this address", args...)
		require.NoDirExists(t, dir+"/new")
		commandSays(t, 0, "", append(args, "--print-config", "--tls-ca", "ca.pem", "--tls-cert", "own.pem", "--tls-key", "own.key")...)
		commandSays(t, 1, "address already in use", append(args, "--trust-network")...)
	}

	_, err = embedded.Open(t.Context(), embedded.Options{Dir: t.TempDir(), Listen: address})
	require.ErrorContains(t, err, "allow that with TrustNetwork")
}

// Everybody who may not connect is told why, in words.
func TestCommandsWithTLS(t *testing.T) {
	c := startSecured(t)
	operator, app := c.ca.Issue(t, "operator"), c.ca.Issue(t, "app")
	asked := func(f waltz.TLS, args ...string) (said string, code int) {
		t.Helper()
		if f != (waltz.TLS{}) {
			args = append(args, "--tls-ca", f.CA, "--tls-cert", f.Cert, "--tls-key", f.Key)
		}
		began := time.Now()
		said, code = jsonOf(t, nil, args...)
		require.Less(t, time.Since(began), 9*time.Second, "nobody waits for what does not get better: %s", said)
		return said, code
	}
	log, status := []string{"log", "hwm", "--log", "waltz://" + c.server.addr}, []string{"cluster", "status", "--server", c.server.addr}
	storage := []string{"storage", "list", "--storage", c.storages[0].addr}

	for _, args := range [][]string{log, status, storage} {
		said, code := asked(operator, args...)
		require.Zero(t, code, said)
		said, code = asked(waltz.TLS{}, args...)
		require.Equal(t, 1, code)
		require.Contains(t, said, "the server wants TLS: set tls-ca, tls-cert and tls-key")
	}
	said, code := asked(app, storage...)
	require.Equal(t, 1, code)
	require.Contains(t, said, "the server refuses tls-cert "+app.Cert+", which is for app, 127.0.0.1")
	said, code = asked(waltz.TLS{CA: app.CA}, log...)
	require.Equal(t, 2, code)
	require.Contains(t, said, "tls-cert and tls-key: not set")

	followRemedies(t, c, operator)

	t.Setenv("WALTZ_TLS_CA", app.CA)
	t.Setenv("WALTZ_TLS_CERT", app.Cert)
	t.Setenv("WALTZ_TLS_KEY", app.Key)
	said, code = asked(waltz.TLS{}, log...)
	require.Zero(t, code, said)
}

// followRemedies makes trouble in a cluster, and ends it with the commands that are printed.
func followRemedies(t *testing.T, c *secured, f waltz.TLS) {
	files := []string{"--tls-ca", f.CA, "--tls-cert", f.Cert, "--tls-key", f.Key}
	do := func(line string, more ...string) {
		t.Helper()
		_, said, code := runHere(append(strings.Fields(line), more...))
		require.Zero(t, code, "%s: %s", line, said)
	}
	printed := func(command, pattern string) (found string) {
		t.Helper()
		poll.EventuallyWithT(t, func(t *assert.CollectT) {
			out, said, _ := runHere(append([]string{"cluster", command, "--server", c.server.addr}, files...))
			found = regexp.MustCompile(pattern).FindString(out)
			require.NotEmpty(t, found, out+said)
		}, processGiveUp, 20*time.Millisecond)
		return found
	}
	const healthy = `0 +1 +\d+ +s1,s2,s3\s+everything agrees`
	do("log append original --log waltz://"+c.server.addr, files...)
	printed("verify", healthy)

	do("storage availability off --partition 0 --storage "+c.storages[0].addr, files...)
	do(printed("status", "storage availability on .*"))
	printed("verify", healthy)

	require.Zero(t, c.storages[0].end(syscall.SIGTERM))
	forge(t, c.dirs[0], "original")
	c.storages[0].start()
	_, reset, _ := strings.Cut(printed("verify", "has other bytes than on s2 and s3.*"), ": waltz ")
	do(reset)
	printed("verify", healthy)

	do("cluster move --partition 0 --to s1,s2 --wait --server "+c.server.addr, files...)
	do(printed("status", "cluster rebalance .*"))
	printed("verify", healthy)
}

// forge changes the data of a record in a storage's folder. The checksum fits, so the storage
// sees no damage.
func forge(t *testing.T, dir, data string) {
	require.NoError(t, filepath.WalkDir(dir, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		b, err := os.ReadFile(file)
		for at := bytes.Index(b, []byte(data)); at >= 0; at-- {
			if r, _, err := record.Decode(b[at:]); err == nil {
				r.Data = bytes.ToUpper(r.Data)
				copy(b[at:], record.Append(nil, &r, nil))
				return os.WriteFile(file, b, 0o600)
			}
		}
		return err
	}))
}

// An address with zks:// reaches ZooKeeper with TLS, with the same files as everything else.
func TestZooKeeperWithTLS(t *testing.T) {
	testrun.Long(t)
	ca := securetest.New(t, "Waltz")
	f, server := ca.Issue(t, "operator"), ca.Issue(t, "zookeeper")
	zk := "zks://" + dbtest.SecureZooKeeper(t, ca.File, server.Cert, server.Key) + "/prod"
	files := []string{"--tls-ca", f.CA, "--tls-cert", f.Cert, "--tls-key", f.Key}
	// ZooKeeper's first TLS session can take longer than status waits. create waits for it.
	said, code := jsonOf(t, nil, append([]string{"cluster", "create", "--zk", zk + "-other", "--storage", "s1=127.0.0.1:1"}, files...)...)
	require.Zero(t, code, said)
	said, _ = jsonOf(t, nil, append([]string{"cluster", "status", "--zk", zk}, files...)...)
	_, create, printed := strings.Cut(said, "to create one: waltz ")
	require.True(t, printed, said)
	said, code = jsonOf(t, nil, strings.Fields(strings.Replace(create, "name=host:port", "s1=127.0.0.1:1", 1))...)
	require.Zero(t, code, said)
	said, code = jsonOf(t, nil, append([]string{"cluster", "status", "--zk", zk}, files...)...)
	require.Equal(t, 1, code)
	require.Contains(t, said, "unavailable partitions: [0]")
	address := fmt.Sprintf("%s?tls-ca=%s&tls-cert=%s&tls-key=%s", zk, f.CA, f.Cert, f.Key)
	givesUpWith(t, "no server is running of the Waltz cluster at /prod", "log", "hwm", "--log", address)
	givesUpWith(t, "unknown authority", "cluster", "status", "--zk", zk)
}

// givesUpWith demands that a command names a cause when its --timeout ends. It can't know the cause
// before the peer has answered, so the timeout grows until it is long enough for this machine.
func givesUpWith(t *testing.T, cause string, args ...string) {
	t.Helper()
	for timeout := 500 * time.Millisecond; ; timeout *= 2 {
		said, code := jsonOf(t, nil, append(args, "--timeout", timeout.String())...)
		require.Equal(t, 1, code, said)
		if strings.Contains(said, cause) {
			return
		}
		require.Less(t, timeout, 15*time.Second, "want %q in: %s", cause, said)
	}
}
