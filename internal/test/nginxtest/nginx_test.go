package nginxtest_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/access"
	"github.com/waltz-log/waltz/internal/gateway/console"
	"github.com/waltz-log/waltz/internal/gateway/ticket"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/secure/securetest"
	"github.com/waltz-log/waltz/internal/test/nginxtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const (
	transactions = "/v1/partitions/0/transactions"
	feed         = "/v1/partitions/0/feed"
	patience     = 2 * time.Minute
)

// deployment is a log with two gateways behind nginx.
type deployment struct {
	*testing.T
	nginx    *nginxtest.Proxy
	client   *http.Client
	gateways []*access.Server
	token    string
}

func deploy(t *testing.T, o nginxtest.Options, withTLS bool) *deployment {
	d := &deployment{T: t, nginx: nginxtest.New(t)}
	d.client = d.nginx.Client()
	public, err := access.ParsePublicURL(d.nginx.URL)
	require.NoError(t, err)
	options := access.Options{
		Listen: "127.0.0.1:0", Policy: filepath.Join(t.TempDir(), "policy.yaml"), Rate: access.RateDefault, TicketKey: ticket.NewKey(),
		BehindProxy: true, Proxies: access.Proxies{netip.MustParsePrefix("127.0.0.1/32")}, PublicURL: public, Gzip: true,
	}
	var hash string
	d.token, hash = policy.NewToken()
	require.NoError(t, os.WriteFile(options.Policy, fmt.Appendf(nil, "tokens: {shop: {sha256: %q, read: all, append: all}}", hash), 0o600))
	if withTLS {
		files := securetest.New(t, "gateways").IssueWithout(t, "waltz-gateway")
		o.GatewayCA = files.CA
		options.Identity, err = secure.LoadHTTPS(secure.Files{Cert: files.Cert, Key: files.Key}, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
	}
	log := waltztest.New(t, 1)
	for range 2 {
		client := log.Client()
		s, err := access.Listen(t.Context(), options)
		require.NoError(t, err)
		t.Cleanup(s.Close)
		mux := http.NewServeMux()
		// Without a heartbeat, an event that nginx holds back never arrives.
		mux.Handle("/v1/", gateway.New(client, gateway.Options{Timeout: patience, TransferTimeout: patience, Heartbeat: time.Hour, FeedsMax: 2000}))
		mux.Handle("/", console.New(console.Options{Client: client, Observer: new(adminrpc.Observer)}))
		s.Serve(mux, func(context.Context) error { return nil })
		_, address, _ := strings.Cut(s.URL(), "://")
		o.Gateways = append(o.Gateways, address)
		d.gateways = append(d.gateways, s)
	}
	d.nginx.Start(o)
	return d
}

// open sends a request as a page on nginx's site does. authorization may be "".
func (d *deployment) open(method, target, authorization, body string) *http.Response {
	ctx, cancel := context.WithTimeout(d.Context(), patience)
	d.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
	require.NoError(d, err)
	r.Header.Set("Origin", d.nginx.Origin)
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	r.Header.Set("Content-Type", "application/json")
	switch authorization {
	case "Basic":
		r.SetBasicAuth("ada", d.token)
	case "Bearer":
		r.Header.Set("Authorization", "Bearer "+d.token)
	}
	a, err := d.client.Do(r)
	require.NoError(d, err, d.nginx.Logs())
	d.Cleanup(func() { a.Body.Close() })
	return a
}

// body returns the body of an answer that must have a status.
func (d *deployment) body(a *http.Response, status int) []byte {
	d.Helper()
	text, err := io.ReadAll(a.Body)
	require.NoError(d, err)
	require.Equal(d, status, a.StatusCode, "%s: %.300s", a.Request.URL, text)
	return text
}

func (d *deployment) call(method, path, body string, answer any) {
	d.Helper()
	text := d.body(d.open(method, d.nginx.URL+path, "Bearer", body), http.StatusOK)
	require.NoError(d, json.Unmarshal(text, answer))
}

func (d *deployment) ticket() string {
	var answer struct{ Ticket string }
	d.call("POST", "/v1/tickets", "", &answer)
	return answer.Ticket
}

// follow opens a feed with a ticket, and waits for its first event.
func (d *deployment) follow(ticket string) *bufio.Reader {
	a := d.open("GET", d.nginx.URL+feed+"?ticket="+ticket, "", "")
	require.Equal(d, http.StatusOK, a.StatusCode)
	events := bufio.NewReader(a.Body)
	d.await(events, "data:")
	return events
}

func (d *deployment) await(events *bufio.Reader, text string) {
	for line := ""; !strings.Contains(line, text); {
		var err error
		line, err = events.ReadString('\n')
		require.NoError(d, err)
	}
}

func TestSample(t *testing.T) {
	for _, c := range []struct {
		name       string
		strip, tls bool
	}{{name: "as it is"}, {name: "prefix stripped", strip: true}, {name: "gateway with TLS", tls: true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := deploy(t, nginxtest.Options{StripPrefix: c.strip}, c.tls)
			require.Equal(t, "ok\n", string(d.body(d.open("GET", d.nginx.URL+"/healthz", "", ""), http.StatusOK)))
			d.checkConsole()
			d.checkPages()
			d.checkFeeds()
		})
	}
}

func (d *deployment) checkConsole() {
	home, err := d.open("GET", d.nginx.URL, "", "").Location()
	require.NoError(d, err)
	require.Equal(d, d.nginx.URL+"/", home.String())
	login := d.open("GET", home.String(), "", "")
	d.body(login, http.StatusUnauthorized)
	require.Contains(d, strings.Join(login.Header.Values("WWW-Authenticate"), ", "), "Basic ")

	page := d.body(d.open("GET", home.String(), "Basic", ""), http.StatusOK)
	links := regexp.MustCompile(`(?:href|src)="([^"#]+)"`).FindAllSubmatch(page, -1)
	require.Greater(d, len(links), 20)
	for _, link := range links {
		target, err := home.Parse(string(link[1]))
		require.NoError(d, err)
		require.NotEmpty(d, d.body(d.open("GET", target.String(), "Basic", ""), http.StatusOK))
	}
	d.body(d.open("GET", d.nginx.URL+"/console/about", "Basic", ""), http.StatusOK)
}

func (d *deployment) checkPages() {
	large := `{"data_text":"` + strings.Repeat("x", 700<<10) + `"}` // nginx's own limit is 1 MiB
	d.body(d.open("POST", d.nginx.URL+transactions, "", "{}"), http.StatusUnauthorized)
	d.call("POST", transactions, "["+large+","+large+"]", new(any))

	first := d.open("GET", d.nginx.URL+transactions+"?limit=1", "Bearer", "")
	require.True(d, first.Uncompressed, "it came with gzip")
	var page struct{ Next string }
	require.NoError(d, json.Unmarshal(d.body(first, http.StatusOK), &page))
	require.True(d, bytes.Contains(d.body(d.open("GET", d.nginx.Origin+page.Next, "Bearer", ""), http.StatusOK), []byte("xxx")))

	var document struct{ Servers []struct{ URL string } }
	d.call("GET", "/v1/openapi.json", "", &document)
	server, err := url.JoinPath(d.nginx.Origin, document.Servers[0].URL)
	require.NoError(d, err)
	require.Equal(d, d.nginx.URL, strings.TrimSuffix(server, "/"))
}

func (d *deployment) checkFeeds() {
	ticket := d.ticket()
	followers := []*bufio.Reader{d.follow(ticket), d.follow(ticket)} // one on each gateway
	d.call("POST", transactions, `{"data":"hello"}`, new(any))
	for _, events := range followers {
		d.await(events, "hello")
	}

	longest := strings.Repeat("A", 28<<10) // the id of an event of 1024 partitions
	resumed := d.open("GET", d.nginx.URL+"/v1/feed?ticket="+ticket+"&last_event_id="+longest, "", "")
	require.Contains(d, string(d.body(resumed, http.StatusBadRequest)), "want the whole id", "it reaches the gateway")

	d.gateways[0].Close()
	d.follow(ticket)
	d.follow(ticket)
	d.gateways[1].Close()
	d.body(d.open("GET", d.nginx.URL+feed+"?ticket="+ticket, "", ""), http.StatusBadGateway)
	logged := regexp.MustCompile(`/feed" 502`)
	require.Eventually(d, func() bool { return logged.MatchString(d.nginx.Logs()) }, patience, 10*time.Millisecond)
	require.NotContains(d, d.nginx.Logs(), ticket)
	require.NotContains(d, d.nginx.Logs(), d.token)
}

func TestAThousandFollowersThroughOneProxy(t *testing.T) {
	testrun.Long(t)
	d := deploy(t, nginxtest.Options{}, false)
	d.gateways[1].Close()
	ticket := d.ticket()
	followers := make([]*bufio.Reader, 1000)
	for i := range followers {
		followers[i] = d.follow(ticket)
		if i%100 == 0 {
			ticket = d.ticket() // on a slow machine, it would expire
		}
	}
	d.call("POST", transactions, `{"data":"hello"}`, new(any))
	for _, events := range followers {
		d.await(events, "hello")
	}
}
