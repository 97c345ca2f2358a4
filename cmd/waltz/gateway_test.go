package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/secure"
)

// serveHere runs a command in this process until stop is called, and returns the object that it prints when it
// is ready.
func serveHere(t *testing.T, args ...string) (ready map[string]any, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	stdout, w := io.Pipe()
	said, ended := &lines{}, make(chan error, 1)
	go func() {
		err := run(ctx, append(args, "--output", "json", "--metrics-listen", "127.0.0.1:0", "--drain", "1h"), nil, w, said)
		w.CloseWithError(err)
		ended <- err
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended, said)
	})
	t.Cleanup(stop)

	// A decoder may leave the line feed in the pipe, and the command would wait forever to write it.
	line, err := bufio.NewReader(stdout).ReadBytes('\n')
	require.NoError(t, err, said)
	require.NoError(t, json.Unmarshal(line, &ready), said)
	return ready, stop
}

// webCaller sends requests with a token, and trusts the authority of a trial.
type webCaller struct {
	*testing.T
	client *http.Client
	token  string
}

func (d trial) webCaller(t *testing.T, token string) webCaller {
	id, err := secure.Load(d.files("reader"), nil)
	require.NoError(t, err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: id.ClientConfig().RootCAs}, DisableKeepAlives: true}
	return webCaller{t, &http.Client{Transport: transport}, strings.TrimSpace(token)}
}

func (c webCaller) open(method string, base any, path, body string) *http.Response {
	r, err := http.NewRequestWithContext(c.Context(), method, base.(string)+path, strings.NewReader(body))
	require.NoError(c, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+c.token)
	a, err := c.client.Do(r)
	require.NoError(c, err)
	c.Cleanup(func() { a.Body.Close() })
	return a
}

// ask returns the status and the body of an answer.
func (c webCaller) ask(method string, base any, path, body string) string {
	a := c.open(method, base, path, body)
	text, err := io.ReadAll(a.Body)
	require.NoError(c, err)
	return a.Status + " " + string(text)
}

func (d trial) token(t *testing.T, name string, roles ...string) string {
	file := d.file(name + ".token")
	stdout, said, code := runHere(append([]string{"token", "--name", name, "--add-to", d.file("policy.yaml"), "--file", file}, roles...))
	require.Zero(t, code, said)
	token, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NotContains(t, stdout+said, strings.TrimSpace(string(token)))
	return string(token)
}

func TestGatewaysOfALogWithRoles(t *testing.T) {
	t.Parallel()
	const transactions, hello = "/v1/partitions/0/transactions", `{"data":"hello"}`
	d := newTrial(t, "--gateway")
	shop, nobody := d.webCaller(t, d.token(t, "shop", "--read", "0", "--append", "0")), d.webCaller(t, "")
	dev, stopDev := serveHere(t, d.as("server", "dev", "--dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0", "--policy", d.file("policy.yaml"))...)
	gateway := []string{"gateway", "--log", dev["address"].(string), "--http-listen", "127.0.0.1:0", "--timeout", "1m"}
	guarded, stopGuarded := serveHere(t, d.as("gateway", append(gateway, "--policy", d.file("policy.yaml"))...)...)
	sidecar, _ := serveHere(t, d.as("reader", append(gateway, "--http-trust-loopback")...)...)

	for _, url := range []any{dev["url"], guarded["url"]} {
		require.Contains(t, url, "https://127.0.0.1:")
		require.Regexp(t, "^401 ", nobody.ask("POST", url, transactions, hello))
		require.Regexp(t, "^200 ", shop.ask("POST", url, transactions, hello))
		require.Regexp(t, "^403 .*lacks the role admin", shop.ask("GET", url, "/console/overview", ""))
	}
	require.Regexp(t, "(?s)^200 .*hello.*hello", nobody.ask("GET", sidecar["url"], transactions, ""))
	require.Regexp(t, "^403 .*waltz-reader lacks the role append", nobody.ask("POST", sidecar["url"], transactions, hello))
	for _, process := range []map[string]any{dev, guarded} {
		metrics := nobody.ask("GET", process["metrics"], "", "")
		require.Contains(t, metrics, `waltz_http_requests_total{code="401",method="post"} 1`)
		require.Contains(t, metrics, "waltz_policy_file_broken 0")
	}

	// A token that is made now counts without a restart. Its feed ends when it is revoked.
	follow := func(c webCaller, url any) io.Reader {
		a := c.open("GET", url, "/v1/partitions/0/feed", "")
		require.Equal(t, http.StatusOK, a.StatusCode)
		feed := bufio.NewReader(a.Body)
		_, err := feed.ReadString('\n')
		require.NoError(t, err)
		return feed
	}
	before, err := os.ReadFile(d.file("policy.yaml"))
	require.NoError(t, err)
	late := d.webCaller(t, d.token(t, "late", "--read", "all"))
	require.Eventually(t, func() bool { return strings.HasPrefix(late.ask("GET", guarded["url"], "/v1/log", ""), "200") }, processGiveUp, 50*time.Millisecond)
	feed := follow(late, guarded["url"])
	require.NoError(t, os.WriteFile(d.file("policy.yaml"), before, 0o600))
	rest, err := io.ReadAll(feed)
	require.NoError(t, err)
	require.Contains(t, string(rest), "the token for late is revoked")

	// A stop does not wait for feeds.
	health := strings.TrimSuffix(sidecar["metrics"].(string), "/metrics")
	require.Eventually(t, func() bool { return strings.HasPrefix(nobody.ask("GET", health, "/healthz", ""), "200") }, processGiveUp, 50*time.Millisecond)
	feeds := io.MultiReader(follow(shop, guarded["url"]), follow(shop, dev["url"]))
	stopGuarded()
	stopDev()
	_, err = io.ReadAll(feeds)
	require.NoError(t, err)
	require.Regexp(t, "^503 ", nobody.ask("GET", health, "/healthz", ""))
}

func TestNoFlagsLeaveHTTPOpenInSilence(t *testing.T) {
	t.Parallel()
	d, dir := newTrial(t, "--gateway"), filepath.Join(t.TempDir(), "log")
	f := d.files("gateway")
	expand := strings.NewReplacer(
		"DEV", "dev --listen 127.0.0.1:0 --dir "+dir, "GATEWAY", "gateway --log file://"+dir, "HERE", "--http-listen 127.0.0.1:0",
		"POLICY", "--policy "+d.file("policy.yaml"), "TLS", strings.Join(d.as("gateway"), " "), "WEB", "--http-tls-cert "+f.Cert+" --http-tls-key "+f.Key,
		"PARAMETERS", "?tls-ca="+f.CA+"&tls-cert="+f.Cert+"&tls-key="+f.Key,
	)
	for line, want := range map[string]string{
		"DEV --http-listen :0":                                        "other machines could reach",
		"GATEWAY --http-listen 0.0.0.0:0":                             "other machines could reach",
		"GATEWAY --http-listen :0 TLS --http-trust-loopback":          "other machines could reach",
		"DEV --db sqlite:///views.db":                                 "needs --http-listen",
		"DEV --backup backups":                                        "needs --http-listen",
		"DEV --report a/b":                                            "needs --http-listen",
		"DEV HERE --report a/b":                                       "there is no sink a",
		"DEV HERE TLS":                                                "without a certificate: add --policy\n",
		"GATEWAY HERE TLS":                                            "or allow that with --http-trust-loopback",
		"GATEWAYPARAMETERS HERE":                                      "or allow that with --http-trust-loopback",
		"DEV HERE POLICY WEB":                                         "--policy needs --tls-ca",
		"GATEWAY HERE POLICY":                                         "--policy needs TLS",
		"GATEWAY HERE WEB":                                            "need --policy",
		"GATEWAY HERE --http-tls-ca ca.pem":                           "need --policy",
		"GATEWAY HERE POLICY TLS --http-trust-loopback":               "leave out one of them",
		"GATEWAY HERE POLICY --http-tls-cert a.pem":                   "need each other",
		"GATEWAY HERE POLICY --http-tls-cert a.pem --http-tls-key a":  "a.pem: no such file",
		"GATEWAY HERE WEB --policy " + filepath.Join(dir, "none.yml"): "none.yml: no such file",
		"GATEWAY --http-listen=":                                      "want host:port",
		"GATEWAY HERE --behind-proxy":                                 "--behind-proxy needs --policy",
		"GATEWAY HERE --public-url https://ops.example.com":           "--public-url needs --policy",
		"GATEWAY HERE --public-url ops.example.com":                   "want a URL such as",
		"GATEWAY HERE --allow-origin *":                               "there are no wildcards",
		"GATEWAY HERE POLICY TLS --trusted-proxy 10.0.0.1":            "needs --behind-proxy",
		"GATEWAY HERE POLICY --behind-proxy --trusted-proxy ::/0":     "name only the proxies",
		"GATEWAY HERE POLICY --behind-proxy --http-tls-ca ca.pem":     "only tokens are accepted",
		"GATEWAY HERE POLICY --behind-proxy --ticket-key none.key":    "none.key: no such file",
		"DEV --allow-origin http://localhost:5173":                    "needs --http-listen",
		"GATEWAY HERE --http-rate -1":                                 "want 0 to",
	} {
		code, printed := runFor(t, strings.Fields(expand.Replace(line))...)
		require.Equal(t, 2, code, "%s: %s", line, printed)
		require.Contains(t, printed, want, line)
		require.NoDirExists(t, dir)
	}
}

func TestTokenChangesNothingIfItFails(t *testing.T) {
	t.Parallel()
	d := trial(t.TempDir())
	token := d.token(t, "shop", "--admin")
	require.NoError(t, os.Chmod(d.file("policy.yaml"), 0o640))
	d.token(t, "second", "--read", "0,4-7")
	for file, mode := range map[string]os.FileMode{"shop.token": 0o600, "policy.yaml": 0o640} {
		info, err := os.Stat(d.file(file))
		require.NoError(t, err)
		require.Equal(t, mode, info.Mode().Perm(), file)
	}
	before, err := os.ReadFile(d.file("policy.yaml"))
	require.NoError(t, err)
	require.NotContains(t, string(before), strings.TrimSpace(token))
	for line, want := range map[string]string{
		"--name shop --admin":                               "has a token for shop already",
		"--name a --admin --file " + d.file("shop.token"):   "exists already",
		"--name a --admin --add-to " + d.file("shop.token"): "this line has a token",
		"--name a":                 "needs a role",
		"--name a --reports seats": "want all, or reports",
		"--name a --read 7-4":      "want all, or partitions",
		"--name a:{b} --read all":  "want up to 64 letters",
	} {
		code, printed := runFor(t, append([]string{"token", "--add-to", d.file("policy.yaml"), "--file", d.file("new.token")}, strings.Fields(line)...)...)
		require.NotZero(t, code, line)
		require.Contains(t, printed, want)
		require.NotContains(t, printed, strings.TrimSpace(token))
	}
	after, err := os.ReadFile(d.file("policy.yaml"))
	require.NoError(t, err)
	require.Equal(t, before, after)
	files, err := os.ReadDir(string(d))
	require.NoError(t, err)
	require.Len(t, files, 3)
}
