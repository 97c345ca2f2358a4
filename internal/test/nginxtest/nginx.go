// Package nginxtest runs real nginx with the sample in packaging/nginx.
package nginxtest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/secure/securetest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// patience ends long after nginx has started or ended.
const patience = 2 * time.Minute

// mainConfig stands for nginx.conf, with the limits that the sample asks for. Only root changes the user.
const mainConfig = `daemon off;
user root;
pid nginx.pid;
error_log error.log;
worker_rlimit_nofile 16384;
events { worker_connections 8192; }
http {
    access_log access.log;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    include waltz.conf;
}
`

// Options say what stands behind nginx.
type Options struct {
	// Gateways are the addresses of the gateways, host:port. They need not listen yet.
	Gateways []string
	// GatewayCA is the authority of gateways with TLS, whose certificates have the name waltz-gateway.
	// Default: plain HTTP.
	GatewayCA string
	// StripPrefix makes nginx remove /waltz from each path.
	StripPrefix bool
	// Locations are added to the server, such as "location / { proxy_pass http://127.0.0.1:3000; }".
	Locations string
}

// Proxy is nginx on a port of its own. Use [New] to make one.
type Proxy struct {
	Origin string // https://127.0.0.1:PORT
	URL    string // Origin and /waltz, for --public-url
	CA     string // the file with the authority of nginx's certificate

	t       testing.TB
	dir     string
	address string
	files   secure.Files
	child   *process.Child // nil unless nginx runs
}

// New chooses a port and makes a certificate. It does not start nginx, so that a gateway can get the URL first.
func New(t testing.TB) *Proxy {
	t.Helper()
	testrun.NeedsServer(t, "nginx")
	ports, err := process.FreePorts(1)
	require.NoError(t, err)
	p := &Proxy{t: t, dir: t.TempDir(), address: process.Address(ports[0]), files: securetest.New(t, "nginx").Issue(t, "localhost")}
	p.Origin = "https://" + p.address
	p.URL = p.Origin + "/waltz"
	p.CA = p.files.CA
	t.Cleanup(p.Kill)
	return p
}

// Start starts nginx, and returns when it listens. Call it again after [Proxy.Kill].
func (p *Proxy) Start(o Options) {
	p.t.Helper()
	require.Nil(p.t, p.child, "nginx is running")
	program, err := exec.LookPath("/usr/sbin/nginx")
	if err != nil {
		program, err = exec.LookPath("nginx")
	}
	require.NoError(p.t, err, `these tests need real nginx: run "make install-deps"`)
	for name, text := range map[string]string{"nginx.conf": mainConfig, "waltz.conf": p.adapt(sample(p.t), o)} {
		require.NoError(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
	}
	log := filepath.Join(p.dir, "error.log")
	cmd := exec.Command(program, "-p", p.dir, "-c", "nginx.conf", "-e", log)
	p.child, err = process.Start(cmd, process.Options{Log: log, Orphan: syscall.SIGTERM})
	require.NoError(p.t, err)

	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	err = process.Until(ctx, p.child.Alive, func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", p.address)
		if err != nil {
			return err
		}
		return c.Close()
	})
	require.NoError(p.t, err, process.Tail(log, 20))
}

// Kill ends nginx and its worker with SIGKILL, if it runs.
func (p *Proxy) Kill() {
	if p.child == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	require.NoError(p.t, p.child.KillAll(ctx))
	p.child = nil
}

// Client returns a client of HTTP/2 that trusts nginx, and follows no redirects.
func (p *Proxy) Client() *http.Client {
	authority, err := os.ReadFile(p.CA)
	require.NoError(p.t, err)
	roots := x509.NewCertPool()
	require.True(p.t, roots.AppendCertsFromPEM(authority))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: true}
	p.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// Logs returns all that nginx has logged: requests and errors.
func (p *Proxy) Logs() string {
	files, _ := filepath.Glob(filepath.Join(p.dir, "*.log")) // the pattern is valid
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(p.t, err)
		all.Write(text)
	}
	return all.String()
}

// adapt changes the sample as its comments tell an operator to.
func (p *Proxy) adapt(text string, o Options) string {
	replace := func(old, with string) {
		require.Contains(p.t, text, old)
		text = strings.ReplaceAll(text, old, with)
	}
	const gateway = "server %s fail_timeout=2s;"
	var gateways strings.Builder
	for _, address := range o.Gateways {
		fmt.Fprintf(&gateways, gateway, address)
	}
	replace(fmt.Sprintf(gateway, "127.0.0.1:7180"), gateways.String())
	replace("listen 443", "listen "+p.address)
	replace("/etc/ssl/certs/ops.example.com.pem", p.files.Cert)
	replace("/etc/ssl/private/ops.example.com.key", p.files.Key)
	replace("/var/log/nginx/", "")
	replace("proxy_connect_timeout 5s;", "proxy_connect_timeout 2m; proxy_read_timeout 10m;") // for a machine under load
	replace("# The locations of your application go here.", o.Locations)
	if o.StripPrefix {
		replace("/waltz/ {\n        proxy_pass http://waltz;", "/waltz/ { proxy_pass http://waltz/;")
		replace("proxy_pass http://waltz;", "proxy_pass http://waltz/v1/;")
	}
	if o.GatewayCA != "" {
		replace("http://waltz", "https://waltz")
		replace("#proxy_ssl_", "proxy_ssl_")
		replace("/etc/waltz/tls/ca.pem", o.GatewayCA)
	}
	return text
}

// sample reads the sample from the checkout in which the test runs.
func sample(t testing.TB) string {
	dir, err := os.Getwd()
	require.NoError(t, err)
	for {
		text, err := os.ReadFile(filepath.Join(dir, "packaging", "nginx", "waltz.conf"))
		if err == nil || dir == filepath.Dir(dir) {
			require.NoError(t, err, "the test must run in a checkout")
			return string(text)
		}
		dir = filepath.Dir(dir)
	}
}
