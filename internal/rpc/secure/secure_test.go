package secure_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/secure/securetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// lines collects log lines.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// load returns the identity of files, or nil if there are none.
func load(t *testing.T, f secure.Files, log *lines) *secure.Identity {
	t.Helper()
	i, err := secure.Load(f, log.logger())
	require.NoError(t, err)
	return i
}

// serve serves gRPC's health check on TCP, and returns the address.
func serve(t *testing.T, c credentials.TransportCredentials) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer(grpc.Creds(c))
	healthpb.RegisterHealthServer(s, health.NewServer())
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		require.NoError(t, <-done)
	})
	return l.Addr().String()
}

// call connects and makes one call.
func call(t *testing.T, addr string, c credentials.TransportCredentials) error {
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(c))
	require.NoError(t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return err
}

func TestBothSidesProveWhoTheyAre(t *testing.T) {
	ours, other := securetest.New(t, "Ours"), securetest.New(t, "Theirs")
	good := ours.Issue(t, "server")
	for _, c := range []struct {
		name           string
		server, client secure.Files
		callers        []string
		says           string // the error of the client, or "" if there is none
		logged         string // the server's log
	}{
		{name: "one authority", server: good, client: ours.Issue(t, "client")},
		{name: "nobody uses TLS"},
		{name: "a caller that may call", server: good, client: ours.Issue(t, "client"), callers: []string{"other", "client"}},
		{
			name: "a caller that may not call", server: good, client: ours.Issue(t, "client"), callers: []string{"waltz-server"},
			says:   "the server refuses tls-cert",
			logged: "the client's certificate is for client, 127.0.0.1; only waltz-server may connect",
		},
		{
			name: "a client without TLS", server: good,
			says:   "TLS: the server wants TLS: set tls-ca, tls-cert and tls-key",
			logged: "the client does not use TLS",
		},
		{
			name: "a server without TLS", client: ours.Issue(t, "client"),
			says: "TLS: the server does not use TLS: leave out tls-ca, tls-cert and tls-key",
		},
		{
			name: "a server of another authority", server: other.Issue(t, "server"), client: ours.Issue(t, "client"),
			says:   "the server's certificate, for server, 127.0.0.1, was issued by CN=Theirs, which is not in tls-ca " + ours.File,
			logged: "the other side ends the handshake",
		},
		{
			name: "a client of another authority", server: good, client: secure.Files{CA: ours.File, Cert: other.Issue(t).Cert}, // its key is set below
			says:   "the server refuses tls-cert",
			logged: "the client's certificate, for 127.0.0.1, was issued by CN=Theirs, which is not in tls-ca " + ours.File,
		},
		{
			name: "a server with another name", server: ours.IssueWithout(t, "waltz-1.internal", "waltz-1"), client: ours.Issue(t, "client"),
			says: "the server's certificate is for waltz-1.internal, waltz-1, and not for 127.0.0.1",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.client.Cert != "" {
				c.client.Key = filepath.Join(filepath.Dir(c.client.Cert), "key.pem")
			}
			log := &lines{}
			addr := serve(t, load(t, c.server, log).Credentials(c.callers...))
			err := call(t, addr, load(t, c.client, &lines{}).Credentials())
			if c.says == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, secure.Cause(err), c.says, "%v", err)
			require.Eventually(t, func() bool { return bytes.Contains([]byte(log.String()), []byte(c.logged)) }, 20*time.Second, time.Millisecond, "%s", log)
		})
	}
}

func TestFilesThatCantBeUsed(t *testing.T) {
	ca := securetest.New(t, "Ours")
	good, other := ca.Issue(t), ca.Issue(t)
	expired := ca.IssueUntil(t, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	empty := filepath.Join(t.TempDir(), "empty.pem")
	require.NoError(t, os.WriteFile(empty, nil, 0o600))
	for says, f := range map[string]secure.Files{
		"tls-cert and tls-key: not set":                                    {CA: good.CA},
		"tls-key: open /no/such: no such file":                             {CA: good.CA, Cert: good.Cert, Key: "/no/such"},
		"tls-ca " + empty + ": the file has no certificate":                {CA: empty, Cert: good.Cert, Key: good.Key},
		"tls-cert " + good.Key + ": the file has no certificate":           {CA: good.CA, Cert: good.Key, Key: good.Cert},
		"tls-key " + other.Key + " does not fit tls-cert " + good.Cert:     {CA: good.CA, Cert: good.Cert, Key: other.Key},
		"tls-cert " + expired.Cert + " has expired on 2026-01-02T03:04:05": expired,
	} {
		_, err := secure.Load(f, slog.New(slog.DiscardHandler))
		require.ErrorContains(t, err, says)
	}
}

func TestFilesAreReadAgain(t *testing.T) {
	ours, next := securetest.New(t, "Ours"), securetest.New(t, "Next")
	files, client := ours.Issue(t, "server"), ours.Issue(t, "client")
	log := &lines{}
	addr := serve(t, load(t, files, log).Credentials())
	caller := load(t, client, &lines{}).Credentials()
	require.NoError(t, call(t, addr, caller))

	renewed := ours.Issue(t, "renewed")
	securetest.Copy(t, renewed.Cert, files.Cert) // its key comes a moment later
	require.NoError(t, call(t, addr, caller))
	require.NoError(t, call(t, addr, caller))
	require.Equal(t, 1, bytes.Count([]byte(log.String()), []byte("can't be used, going on with what they were")), "%s", log)
	require.NotContains(t, log.String(), "certificate was renewed")
	securetest.Copy(t, renewed.Key, files.Key)
	require.NoError(t, call(t, addr, caller))
	require.Contains(t, log.String(), "certificate was renewed")

	// The server moves to another authority. The client follows when it knows that one.
	moved := next.Issue(t, "moved")
	securetest.Copy(t, moved.Cert, files.Cert)
	securetest.Copy(t, moved.Key, files.Key)
	require.ErrorContains(t, call(t, addr, caller), "was issued by CN=Next")
	both, err := os.ReadFile(ours.File)
	require.NoError(t, err)
	second, err := os.ReadFile(next.File)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(ours.File, append(both, second...), 0o600))
	require.NoError(t, call(t, addr, caller))

	require.NoError(t, os.Remove(files.Key))
	require.NoError(t, call(t, addr, caller))
	require.Contains(t, log.String(), "no such file")
}

func TestAddressNamesTheFiles(t *testing.T) {
	f, rest, err := secure.FromAddress("waltz://a:1,b:2?tls-ca=/etc/ca.pem&x=1&tls-cert=/etc/a%20b.pem&tls-key=/etc/key")
	require.NoError(t, err)
	require.Equal(t, secure.Files{CA: "/etc/ca.pem", Cert: "/etc/a b.pem", Key: "/etc/key"}, f)
	require.Equal(t, "waltz://a:1,b:2?x=1", rest)
	f, rest, err = secure.FromAddress("file:///var/lib/x?partitions=4")
	require.NoError(t, err)
	require.Zero(t, f)
	require.Equal(t, "file:///var/lib/x?partitions=4", rest)
	for addr, says := range map[string]string{
		"waltz://a:1?tls-ca=/etc/ca.pem":                   "tls-cert and tls-key: not set",
		"waltz://a:1?tls-ca=/etc/ca.pem&tls-cert&tls-key=": "parameter tls-cert: want the name of a file",
	} {
		_, _, err = secure.FromAddress(addr)
		require.ErrorContains(t, err, says)
	}
}

// A process refuses to start with an expired certificate. Here the other side does not care.
func TestExpiredCertificatesAreRefused(t *testing.T) {
	ours := securetest.New(t, "Ours")
	expired := ours.IssueUntil(t, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), "late")
	own, err := tls.LoadX509KeyPair(expired.Cert, expired.Key)
	require.NoError(t, err)
	careless := credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true})

	says := "certificate, for late, 127.0.0.1, has expired on 2026-01-02T03:04:05Z"
	err = call(t, serve(t, careless), load(t, ours.Issue(t), &lines{}).Credentials())
	require.ErrorContains(t, secure.Cause(err), "the server's "+says)
	log := &lines{}
	require.ErrorContains(t, call(t, serve(t, load(t, ours.Issue(t), log).Credentials()), careless), "expired certificate")
	// The server logs after the client has its answer.
	require.Eventually(t, func() bool { return bytes.Contains([]byte(log.String()), []byte("the client's "+says)) }, 20*time.Second, time.Millisecond, "%s", log)
}
