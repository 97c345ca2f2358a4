package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/app"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/examples/payments/books"
	"github.com/waltz-log/waltz/examples/payments/ledger"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	os.Exit(servers.Run(m))
}

func TestTheCommandPrintsWhatTheREADMESays(t *testing.T) {
	readme, err := os.ReadFile("README.md")
	require.NoError(t, err)
	var out strings.Builder

	require.NoError(t, run(t.Context(), t.TempDir(), &out))

	require.Contains(t, strings.ReplaceAll(string(readme), "    ", ""), "./examples/payments\n"+out.String()+"\n")
}

// client calls a service over HTTP.
type client struct {
	t   *testing.T
	url string
}

// serve runs an instance in this process, until the test ends.
func serve(t *testing.T, o service.Options, routes func(*service.Service, *http.ServeMux), events []service.Event) (*service.Service, client) {
	s, err := app.Open(t.Context(), o, events...)
	require.NoError(t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", s.Ready)
	routes(s, mux)

	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	server := httptest.NewServer(mux)
	t.Cleanup(func() {
		server.Close()
		stop()
		require.NoError(t, <-ended)
	})

	return s, client{t, server.URL}
}

// newLedger runs a ledger alone, on a log in memory.
func newLedger(t *testing.T) client {
	_, c := serve(t, service.Options{
		Name: "ledger", Log: waltztest.Address, Schemes: []waltz.Scheme{waltztest.New(t, 1).Scheme()},
		Database: sqlite.At(filepath.Join(t.TempDir(), "ledger.db")),
	}, ledger.Routes, ledger.Events)
	return c
}

// call makes one request. Without an answer, the status is 503.
func (c client) call(method, path, key, body string) (status int, answer []byte) {
	request, _ := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}

	response, err := http.DefaultClient.Do(request)
	if err == nil {
		defer response.Body.Close()
		answer, err = io.ReadAll(response.Body)
	}
	if err != nil {
		return http.StatusServiceUnavailable, []byte(err.Error())
	}
	return response.StatusCode, answer
}

// post requires a status, and returns the ID in the answer, if there is one.
func (c client) post(want int, path, format string, args ...any) uuid.UUID {
	c.t.Helper()
	status, answer := c.call("POST", path, "", fmt.Sprintf(format, args...))
	require.Equal(c.t, want, status, "%s", answer)

	var created struct{ ID uuid.UUID }
	require.NoError(c.t, json.Unmarshal(answer, &created))
	return created.ID
}

func (c client) get(path string, value any) {
	c.t.Helper()
	status, answer := c.call("GET", path, "", "")
	require.Equal(c.t, http.StatusOK, status, "%s", answer)
	require.NoError(c.t, json.Unmarshal(answer, value))
}

func (c client) open(currency string, mayOverdraw bool, names ...string) {
	for _, name := range names {
		c.post(200, "/accounts", `{"Account":%q,"Currency":%q,"MayOverdraw":%t}`, name, currency, mayOverdraw)
	}
}

func legs(from, to string, amount int64) string {
	return fmt.Sprintf(`{"Account":%q,"Amount":%d},{"Account":%q,"Amount":%d}`, from, -amount, to, amount)
}

func (c client) transfer(want int, from, to string, amount int64) uuid.UUID {
	c.t.Helper()
	return c.post(want, "/entries", `{"Legs":[%s]}`, legs(from, to, amount))
}

func (c client) account(name string) (a books.Account) {
	c.get("/accounts/"+name, &a)
	return a
}

func (c client) balances(names ...string) (all []int64) {
	for _, name := range names {
		all = append(all, c.account(name).Balance)
	}
	return all
}

type line struct {
	Memo            string
	Amount, Balance int64
}

func (c client) statement(name string) (all []line) {
	var page struct{ Entries []struct{ Row line } }
	c.get("/accounts/"+name+"/statement", &page)
	for _, e := range page.Entries {
		all = append(all, e.Row)
	}
	return all
}
