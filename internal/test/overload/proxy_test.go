package overload

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// Each configuration takes the proxy's address, the instance's address and a folder.
const (
	nginxConfig = `daemon off; master_process off; pid %[3]s/pid; worker_rlimit_nofile 20000;
events { worker_connections 16000; }
http {
  access_log off; client_body_buffer_size 1m; client_body_temp_path %[3]s; proxy_temp_path %[3]s;
  fastcgi_temp_path %[3]s; uwsgi_temp_path %[3]s; scgi_temp_path %[3]s;
  upstream bank { server %[2]s; keepalive 500; }
  server { listen %[1]s backlog=4000; location / { proxy_pass http://bank; proxy_http_version 1.1; proxy_set_header Connection ""; } }
}
`
	haproxyConfig = `# in %[3]s
global
  maxconn 9500
listen bank
  mode http
  option abortonclose
  timeout connect 5s
  timeout client 50s
  timeout server 50s
  bind %[1]s
  server instance %[2]s
`
)

// behindProxy returns the address at which callers reach an instance. $PROXY may be nginx or haproxy.
func behindProxy(b *testing.B, instance string) string {
	folder := b.TempDir()
	file := filepath.Join(folder, "config")

	var config string
	var arguments []string
	program := os.Getenv("PROXY")
	switch program {
	case "":
		return instance
	case "nginx":
		config, arguments = nginxConfig, []string{"-e", filepath.Join(folder, "errors"), "-c", file}
	case "haproxy":
		config, arguments = haproxyConfig, []string{"-db", "-f", file}
	default:
		b.Fatalf("PROXY is %q: want nginx or haproxy", program)
	}

	address := dbtest.FreeAddress(b)
	require.NoError(b, os.WriteFile(file, fmt.Appendf(nil, config, address, instance, folder), 0o600))
	proxy := exec.CommandContext(b.Context(), program, arguments...)
	proxy.Stderr = os.Stderr
	require.NoError(b, proxy.Start(), "install the Debian package %s", program)
	b.Cleanup(func() { proxy.Wait() })

	require.Eventually(b, func() bool {
		conn, err := new(net.Dialer).DialContext(b.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	}, time.Minute, 20*time.Millisecond)
	return address
}
