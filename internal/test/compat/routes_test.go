//go:build compat

package compat

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// A service of a release and of the checkout each answer testdata/service.txt, on a new log. The
// checkout shows every field, value and metric that the release has shown.
func TestServiceRoutes(t *testing.T) {
	eachBaseline(t, checkServiceRoutes, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			_, log := startLog(t, r, t.TempDir())
			db := newSQLite(t)
			p := newProvider(t, nil)
			shop := startService(t, r.application(t, "shop"), "-provider", p.URL, "-hold", "1ms", log, db)
			c := newCaller(t, "http://"+shop.address)
			c.play("service.txt")
			awaitRows(t, shop.daemon, db, "SELECT charges, expiries FROM orders", "1|1")
			return slices.Concat(c.shown, metricsOf(t, "a service", shop.address))
		}
		requireNoBreaks(t, old, "service", without(show(old), show(now)))
	})
}

// The same holds for service.Route, Reply and Refuse, and testdata/wallet.txt.
func TestChosenAnswers(t *testing.T) {
	eachBaseline(t, checkServiceRoutes, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			wallet := newUsers(t, newSQLite(t), newSQLite(t)).serve(r)
			c := newCaller(t, "http://"+wallet.address)
			c.play("wallet.txt")
			return c.shown
		}
		requireNoBreaks(t, old, "wallet", without(show(old), show(now)))
	})
}

// The same holds for a gateway, testdata/gateway.txt and the operations in its OpenAPI document.
func TestGatewayRoutes(t *testing.T) {
	eachBaseline(t, checkGatewayRoutes, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			_, log := startLog(t, r, t.TempDir())
			address, metrics := startGateway(t, r, log)
			c := newCaller(t, "http://"+address)
			c.play("gateway.txt")
			return slices.Concat(c.shown, operations(t, c), metricsOf(t, "a gateway", metrics))
		}
		requireNoBreaks(t, old, "gateway", without(show(old), show(now)))
	})
}

// The same holds for the reports of a sink that the release has built. A cursor of the release stays valid.
func TestReportRoutes(t *testing.T) {
	eachBaseline(t, checkGatewayRoutes, func(t *testing.T, old, now *release) {
		_, log := startLog(t, old, t.TempDir())
		file := filepath.Join(t.TempDir(), "payments.yaml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
sink: payments
source: { log: %q, record: { n: int64 } }
target: %q
views: [{ table: paid, key: { n: d.n }, count: times }]
derived: [{ view: total, materialized: true, sql: SELECT sum(n) AS n FROM paid }]
`, log, newSQLite(t)), 0o600))
		for n := range 3 {
			pay(t, old, log, n)
		}
		run(t, old.waltz(t), "sink", "rebuild", file)
		call := func(r *release) *caller {
			address, _ := startGateway(t, r, log, "--sink", file, "--report", "all")
			c := newCaller(t, "http://"+address)
			c.play("gateway_reports.txt")
			return c
		}
		before, after := call(old), call(now)
		requireNoBreaks(t, old, "reports", without(before.shown, after.shown))

		type page struct {
			Next string
			Rows json.RawMessage
		}
		next := decode[page](t, before.send("200 GET /v1/reports/payments/paid?limit=2").body).Next
		require.JSONEq(t, `[{"n":2,"times":1}]`, string(decode[page](t, after.send("200 GET "+next).body).Rows))
		seen := before.send("200 GET /v1/feed?from=start&partition=0 events=2").events[1]
		resumed := after.send("200 GET /v1/feed Last-Event-ID:" + seen["id"] + " events=2").events[1]
		require.Contains(t, resumed["data"], `"payment-2"`)
	})
}

// startGateway returns the host:port of a new gateway, and that of its metrics.
func startGateway(t *testing.T, r *release, log string, flags ...string) (address, metrics string) {
	address = dbtest.FreeAddress(t)
	metrics = dbtest.FreeAddress(t)
	args := []string{"gateway", "--log", log, "--http-listen", address, "--metrics-listen", metrics, "--timeout", "1m", "-o", "json"}
	d := start(t, r.waltz(t), append(args, flags...)...)
	d.says(t, "}\n", 1)
	return address, metrics
}

// operations returns the names that a generated client has for the gateway's routes.
func operations(t *testing.T, c *caller) (shown []string) {
	type document struct {
		Paths map[string]map[string]json.RawMessage
	}
	for path, methods := range decode[document](t, c.send("200 GET /v1/openapi.json").body).Paths {
		for method, operation := range methods {
			if method != "parameters" {
				name := decode[struct{ OperationID string }](t, string(operation)).OperationID
				shown = append(shown, fmt.Sprintf("openapi.json calls %s %s %q", method, path, name))
			}
		}
	}
	require.NotEmpty(t, shown)
	return shown
}

// The certificates, policy file and token that a release has made give the same roles today.
func TestGatewayRoles(t *testing.T) {
	eachBaseline(t, checkGatewayUpgrade, func(t *testing.T, old, now *release) {
		dir := t.TempDir()
		in := func(name string) string { return filepath.Join(dir, name) }
		run(t, old.waltz(t), "certs", "--dir", dir, "--gateway")
		run(t, old.waltz(t), "token", "--name", "shop", "--read", "all", "--append", "0", "--add-to", in("policy.yaml"), "--file", in("token"))
		token, err := os.ReadFile(in("token"))
		require.NoError(t, err)
		authority, err := os.ReadFile(in("ca.pem"))
		require.NoError(t, err)
		roots := x509.NewCertPool()
		require.True(t, roots.AppendCertsFromPEM(authority))

		show := func(r *release) []string {
			_, log := startLog(t, r, t.TempDir())
			address, _ := startGateway(t, r, log, "--policy", in("policy.yaml"),
				"--http-tls-ca", in("ca.pem"), "--http-tls-cert", in("gateway.pem"), "--http-tls-key", in("gateway.key"))
			c := newCaller(t, "https://"+address)
			c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
			c.values = map[string]string{"TOKEN": strings.TrimSpace(string(token))}
			c.play("gateway_roles.txt")
			return c.shown
		}
		requireNoBreaks(t, old, "roles", without(show(old), show(now)))
	})
}

// What a caller has from a release's gateway stays valid after an upgrade: a request ID, the link to
// the next page, the ID of an event, and the log's identity. Locks keep their numbers.
func TestGatewayUpgrade(t *testing.T) {
	eachBaseline(t, checkGatewayUpgrade, func(t *testing.T, old, now *release) {
		const (
			post  = " POST /v1/partitions/0/transactions "
			first = `{"kind":"booked","data":"A1","write":["seat:A1","row:7"],"key":"order-1","high_water_mark":-1,"request_id":"r1"}`
		)
		type page struct {
			Next         string
			Transactions []struct{ Kind, Data string }
		}
		type identity struct {
			LogID string `json:"log_id"`
		}
		dir, address := t.TempDir(), dbtest.FreeAddress(t)
		c := newCaller(t, "http://"+address)
		server, _ := startLog(t, old, dir, "--http-listen", address)
		server.serves(t, c.url+"/v1/log")
		c.send("200" + post + first)
		c.send("200" + post + `{"kind":"booked","data":"A2"}`)
		before := decode[identity](t, c.send("200 GET /v1/log").body)
		next := decode[page](t, c.send("200 GET /v1/partitions/0/transactions?limit=1").body).Next
		seen := c.send("200 GET /v1/partitions/0/feed?from=0 events=2").events[1]
		server.stop(t)

		server, _ = startLog(t, now, dir, "--http-listen", address)
		server.serves(t, c.url+"/v1/log")
		require.NotEmpty(t, before.LogID)
		require.Equal(t, before, decode[identity](t, c.send("200 GET /v1/log").body))
		require.Equal(t, int64(0), decode[record](t, c.send("200"+post+first).body).ID, "the request ID is known")
		for _, lock := range []string{`"write":["seat:A1"]`, `"write":["row:7"]`, `"key":"order-1"`} {
			c.send("409" + post + `{"kind":"booked","data":"late","high_water_mark":-1,` + lock + `}`)
		}
		rest := decode[page](t, c.send("200 GET "+next).body).Transactions
		require.Equal(t, []struct{ Kind, Data string }{{Kind: "booked", Data: "A2"}}, rest)
		resumed := c.send("200 GET /v1/partitions/0/feed Last-Event-ID:" + seen["id"] + " events=2").events[1]
		require.Equal(t, "A2", decode[record](t, resumed["data"]).Data)
	})
}
