package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// newLedger returns a `ledger serve` process with an address of its own. It has not started yet.
func newLedger(t testing.TB, log *devServer, db string) *instance {
	t.Helper()
	addr := dbtest.FreeAddress(t)
	return &instance{t: t, name: "ledger serve", url: "http://" + addr, argv: []string{
		command(t, "./examples/ledger"), "serve", "--log", log.url(), "--db", db, "--listen", addr, "--log-level", "error",
	}}
}

// ledgerRun is a load on several instances, with a model of the expected results.
type ledgerRun struct {
	testing.TB
	ctx       context.Context
	instances []*instance
	accounts  int

	mu       sync.Mutex
	balances []int64           // expected balance of each account; accounts start at 1
	answers  map[string]string // the first answer to each key
	bodies   map[string]string
}

const ledgerDeposit = 1000

func (r *ledgerRun) open() {
	var wg sync.WaitGroup
	for a := 1; a <= r.accounts; a++ {
		wg.Go(func() {
			got := final(r.ctx, r, r.instances, "PUT", fmt.Sprintf("/v1/accounts/%d", a), "", fmt.Sprintf(`{"deposit_minor":%d}`, ledgerDeposit))
			require.Equal(r, http.StatusCreated, got.status, got.text)
		})
		r.balances[a] = ledgerDeposit
	}
	wg.Wait()
}

// transfer makes one transfer. If it was done, it also changes the model.
func (r *ledgerRun) transfer(key string) {
	from, to, amount := 1+rand.IntN(r.accounts), 1+rand.IntN(r.accounts-1), 1+rand.IntN(200)
	if to >= from {
		to++
	}
	body := fmt.Sprintf(`{"from":%d,"to":%d,"amount_minor":%d}`, from, to, amount)
	got := final(r.ctx, r, r.instances, "POST", "/v1/transfers", key, body)
	switch got.status {
	case http.StatusCreated, http.StatusAccepted:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.balances[from] -= int64(amount)
		r.balances[to] += int64(amount)
		r.answers[key], r.bodies[key] = got.text, body
	case http.StatusConflict:
		require.Contains(r, got.text, "insufficient-balance")
	default:
		require.Fail(r, "not an answer to expect", "%+v", got)
	}
}

// settled reports whether all accounts have the balances of the model.
func (r *ledgerRun) settled() bool {
	for a := 1; a <= r.accounts; a++ {
		var b struct {
			Balance int64 `json:"balance_minor"`
		}
		got := callHTTP(r.ctx, "GET", fmt.Sprintf("%s/v1/accounts/%d", r.instances[a%len(r.instances)].url, a), "", "")
		if got.status != http.StatusOK || json.Unmarshal([]byte(got.text), &b) != nil || b.Balance != r.balances[a] {
			return false
		}
	}
	return true
}

// testLedgerInstances runs several instances on one log and one database, which they may
// reach by different addresses. It kills instances and the log. Each transfer must be
// done once. A transfer that is sent again, to any instance, must get the first answer
// again.
func testLedgerInstances(t *testing.T, db string, others ...string) {
	transfers, name := sized(300, 600, 100_000, "transfers")
	t.Run(name, func(t *testing.T) {
		log := newServer(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 2*patience())
		defer cancel()
		r := &ledgerRun{TB: t, ctx: ctx, accounts: 24, balances: make([]int64, 25), answers: map[string]string{}, bodies: map[string]string{}}
		addresses := append([]string{db}, others...)
		for i := range 3 {
			r.instances = append(r.instances, newLedger(t, log, addresses[i%len(addresses)]))
		}
		for _, l := range r.instances { // all start at the same time, on an empty database
			l.launch()
		}
		defer http.DefaultClient.CloseIdleConnections()
		r.open()

		var done atomic.Int64
		var clients sync.WaitGroup
		for range 16 {
			clients.Go(func() {
				for n := done.Add(1); n <= int64(transfers); n = done.Add(1) {
					r.transfer(fmt.Sprintf("t-%d", n))
				}
			})
		}
		for kills := range int64(6) {
			eventually(t, "more transfers", func() bool { return done.Load() > (kills+1)*int64(transfers)/8 })
			if kills == 3 {
				log.kill()
				log.start()
				continue
			}
			l := r.instances[kills%3]
			l.process.kill()
			l.launch()
		}
		clients.Wait()
		require.NotEmpty(t, r.answers)
		eventually(t, "the balances of the model", r.settled)
		for key, first := range r.answers {
			again := final(ctx, t, r.instances, "POST", "/v1/transfers", key, r.bodies[key])
			require.Equal(t, first, again.text)
		}
		for _, l := range r.instances {
			eventually(t, "readiness", func() bool { return callHTTP(ctx, "GET", l.url+"/readyz", "", "").status == http.StatusOK })
			http.DefaultClient.CloseIdleConnections()
			require.NoError(t, l.process.Signal(syscall.SIGINT)) // it skips the delay for load balancers
		}
		for _, l := range r.instances {
			l.process.wait(t)
		}
		stdout, stderr, code := output(t, command(t, "./examples/ledger"), "check", "--log", log.url(), "--db", db)
		require.Zero(t, code, "%s\n%s", stdout, stderr)
	})
}

func TestLedgerInstancesOnSQLite(t *testing.T) {
	testrun.Long(t)
	testLedgerInstances(t, "sqlite://"+filepath.Join(t.TempDir(), "view.db"))
}

// One of the instances is behind a pooler in transaction mode.
func TestLedgerInstancesOnPostgreSQL(t *testing.T) {
	testrun.Long(t)
	server := servers.PostgreSQL(t)
	direct := server.NewDatabase(t)
	u, err := url.Parse(direct)
	require.NoError(t, err)
	pooled := dbtest.PgBouncer(t, server, "transaction").URL(strings.TrimPrefix(u.Path, "/"))
	testLedgerInstances(t, direct, pooled)
}

func TestLedgerInstancesOnMariaDB(t *testing.T) {
	testrun.Long(t)
	testLedgerInstances(t, dbtest.MariaDB(t).NewDatabase(t))
}

// While the log is away, requests that need it get a 503 soon. Requests that need only
// the view are answered as usual, and the instance is not ready. When the log is back,
// everything goes on by itself.
func TestLedgerWithoutItsLog(t *testing.T) {
	log := newServer(t, 1)
	l := newLedger(t, log, "sqlite://"+filepath.Join(t.TempDir(), "view.db"))
	l.argv = append(l.argv, "--request-max", "300ms")
	l.launch()
	all := []*instance{l}
	defer http.DefaultClient.CloseIdleConnections()
	for _, path := range []string{"/v1/accounts/1", "/v1/accounts/2"} {
		require.Equal(t, http.StatusCreated, final(t.Context(), t, all, "PUT", path, "", `{"deposit_minor":10}`).status)
	}
	require.Equal(t, http.StatusOK, final(t.Context(), t, all, "GET", "/v1/accounts/2?at_least=0:1", "", "").status)
	log.kill()
	const transfer = `{"from":1,"to":2,"amount_minor":4}`
	away := callHTTP(t.Context(), "POST", l.url+"/v1/transfers", "k", transfer)
	require.Equal(t, http.StatusServiceUnavailable, away.status, away.text)
	require.Contains(t, away.text, "ledger:unavailable")
	require.NotEmpty(t, away.retry)
	require.Equal(t, http.StatusOK, callHTTP(t.Context(), "GET", l.url+"/v1/accounts/1", "", "").status)
	require.Equal(t, http.StatusOK, callHTTP(t.Context(), "GET", l.url+"/healthz", "", "").status)
	require.Contains(t, callHTTP(t.Context(), "GET", l.url+"/readyz", "", "").text, "not-ready")
	statustest.New(t, &commands, "--log", log.url(), "--timeout", "400ms").Turns(runbook.LogUnavailable, "can't be reached")
	log.start()
	require.Equal(t, http.StatusCreated, final(t.Context(), t, all, "POST", "/v1/transfers", "k", transfer).status)
	require.Contains(t, final(t.Context(), t, all, "GET", "/v1/accounts/2?at_least=0:2", "", "").text, `"balance_minor":14,`)
	eventually(t, "readiness", func() bool {
		return callHTTP(t.Context(), "GET", l.url+"/readyz", "", "").status == http.StatusOK
	})
}

// When an instance knows that the log is away, one write waits for the log. All others
// are refused at once.
func TestLedgerFailsFastWithoutItsLog(t *testing.T) {
	testrun.Long(t)
	log := newServer(t, 1)
	l := newLedger(t, log, "sqlite://"+filepath.Join(t.TempDir(), "view.db"))
	l.argv = append(l.argv, "--request-max", "1m")
	l.launch()
	defer http.DefaultClient.CloseIdleConnections()
	opened := final(t.Context(), t, []*instance{l}, "PUT", "/v1/accounts/1", "", `{"deposit_minor":10}`)
	require.Equal(t, http.StatusCreated, opened.status, opened.text)
	log.kill()
	waiting, cancel := context.WithCancel(t.Context())
	var wait sync.WaitGroup
	open := func(ctx context.Context, account int) httpAnswer {
		return callHTTP(ctx, "PUT", fmt.Sprintf("%s/v1/accounts/%d", l.url, account), "", `{}`)
	}
	eventually(t, "a write that is refused while others wait", func() bool {
		wait.Go(func() { open(waiting, 2) })
		soon, done := context.WithTimeout(t.Context(), time.Second)
		defer done()
		a := open(soon, 3)
		return a.status == http.StatusServiceUnavailable && strings.Contains(a.text, "ledger:unavailable")
	})
	cancel()
	wait.Wait()
	log.start()
	opened = final(t.Context(), t, []*instance{l}, "PUT", "/v1/accounts/3", "", `{}`)
	require.Equal(t, http.StatusCreated, opened.status, opened.text)
}

// A transaction with one of the ledger's headers that can't be decoded makes an instance wait.
// If the instance may set it aside, it goes on, and the operator finds the transaction
// among the dead letters.
func TestLedgerSetsPoisonAside(t *testing.T) {
	testrun.Long(t)
	log := newServer(t, 1)
	db := "sqlite://" + filepath.Join(t.TempDir(), "view.db")
	waltz := command(t, "./cmd/waltz")
	_, stderr, code := output(t, waltz, "log", "append", "--log", log.url(), "--kind", "10", "garbage")
	require.Zero(t, code, stderr)
	l := newLedger(t, log, db)
	l.launch()
	status := statustest.New(t, &commands, "--log", log.url(), "--db", db)
	status.Turns(runbook.DeadLetters, `waits before transaction 0.*can't decode it as the kind "ledger.posted"`)
	l.process.kill()

	l.argv = append(l.argv, "--on-poison", "dead-letter")
	l.launch()
	defer http.DefaultClient.CloseIdleConnections()
	open := func() httpAnswer {
		return callHTTP(t.Context(), "PUT", l.url+"/v1/accounts/1", "", `{"deposit_minor":10}`)
	}
	status.Turns(runbook.DeadLetters, "dead letter")
	eventually(t, "a refusal, because nobody knows which accounts the transaction changes", func() bool {
		return strings.Contains(open().text, "an operator must repair this")
	})
	stdout, stderr, code := output(t, waltz, "dead", "list", "--db", db, "--view", "ledger")
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "ledger.posted")
	stdout, _, code = output(t, command(t, "./examples/ledger"), "check", "--log", log.url(), "--db", db, "--output", "json")
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "the view is incomplete: 0:0 is a dead letter")
	_, stderr, code = output(t, waltz, "dead", "discard", "--db", db, "--view", "ledger", "--partition", "0", "--id", "0", "--reason", "garbage")
	require.Zero(t, code, stderr)
	eventually(t, "a new account", func() bool { return open().status == http.StatusCreated })
	status.TurnsGreen()
	stdout, stderr, code = output(t, command(t, "./examples/ledger"), "check", "--log", log.url(), "--db", db, "--output", "json")
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, `"check":"ok"`)
}

// An instance gets SIGTERM while requests are in flight. It must answer each request that
// it has accepted, and end with 0.
func TestLedgerDrains(t *testing.T) {
	log := newServer(t, 1)
	l := newLedger(t, log, "sqlite://"+filepath.Join(t.TempDir(), "view.db"))
	l.launch()
	all := []*instance{l}
	for _, path := range []string{"/v1/accounts/1", "/v1/accounts/2"} {
		require.Equal(t, http.StatusCreated, final(t.Context(), t, all, "PUT", path, "", `{"deposit_minor":1000000}`).status)
	}
	defer http.DefaultClient.CloseIdleConnections()
	var answered atomic.Int64
	var clients sync.WaitGroup
	for i := range 8 {
		clients.Go(func() {
			for n := 0; ; n++ {
				a := callHTTP(t.Context(), "POST", l.url+"/v1/transfers", fmt.Sprintf("%d-%d", i, n), `{"from":1,"to":2,"amount_minor":1}`)
				if a.status == 0 {
					return // the instance accepts no more connections
				}
				require.Equal(t, http.StatusCreated, a.status, a.text)
				answered.Add(1)
			}
		})
	}
	eventually(t, "some answers", func() bool { return answered.Load() > 50 })
	require.NoError(t, l.process.Signal(syscall.SIGTERM))
	l.process.wait(t)
	clients.Wait()
	l.launch()
	eventually(t, "what was answered, and at most what was cut off besides", func() bool {
		var b struct {
			Balance int64 `json:"balance_minor"`
		}
		got := callHTTP(t.Context(), "GET", l.url+"/v1/accounts/2", "", "")
		return got.status == http.StatusOK && json.Unmarshal([]byte(got.text), &b) == nil && b.Balance == 1000000+answered.Load()
	})
}

// While the database is away, requests that need it get a 503 soon. Transfers may go on, since they are
// decided in memory. When the database is back, everything goes on by itself. A client learns an unknown
// outcome by sending its request again.
func TestLedgerWithoutItsDatabase(t *testing.T) {
	testrun.Long(t)
	log := newServer(t, 2)
	server := dbtest.PostgreSQL(t)
	db := server.NewDatabase(t)
	status := statustest.New(t, &commands, "--log", log.url(), "--db", db)
	l := newLedger(t, log, db)
	l.argv = append(l.argv, "--request-max", "1s")
	l.launch()
	all := []*instance{l}
	defer http.DefaultClient.CloseIdleConnections()
	for _, path := range []string{"/v1/accounts/1", "/v1/accounts/2"} {
		require.Equal(t, http.StatusCreated, final(t.Context(), t, all, "PUT", path, "", `{"deposit_minor":10}`).status)
	}
	require.NoError(t, server.Kill())
	for _, call := range []struct{ method, path, body string }{
		{"GET", "/v1/accounts/1", ""},
		{"GET", "/v1/accounts/1/statement", ""},
		{"GET", "/v1/transfers/0:0", ""},
		{"PUT", "/v1/accounts/3", `{}`},
		{"GET", "/readyz", ""},
	} {
		away := callHTTP(t.Context(), call.method, l.url+call.path, "k", call.body)
		require.Equal(t, http.StatusServiceUnavailable, away.status, "%s %s: %s", call.method, call.path, away.text)
		require.NotEmpty(t, away.retry)
	}
	status.Turns(runbook.Database, "can't be read")
	require.NoError(t, server.Start())
	done := final(t.Context(), t, all, "POST", "/v1/transfers", "k", `{"from":1,"to":2,"amount_minor":4}`)
	require.Contains(t, []int{http.StatusCreated, http.StatusAccepted}, done.status, done.text)
	eventually(t, "the transfer", func() bool {
		return callHTTP(t.Context(), "GET", l.url+"/v1/accounts/2", "", "").status == http.StatusOK &&
			strings.Contains(callHTTP(t.Context(), "GET", l.url+"/v1/accounts/2", "", "").text, `"balance_minor":14,`)
	})
	eventually(t, "readiness", func() bool {
		return callHTTP(t.Context(), "GET", l.url+"/readyz", "", "").status == http.StatusOK
	})
	status.TurnsGreen()
}

// `ledger load` makes as many transfers as it says, on all instances. It leaves the
// database of its comparison in plain SQL unchanged.
func TestLedgerLoad(t *testing.T) {
	testrun.Long(t)
	log := newServer(t, 2)
	db := servers.PostgreSQL(t).NewDatabase(t)
	defer http.DefaultClient.CloseIdleConnections()
	var urls []string
	for range 2 {
		l := newLedger(t, log, db)
		l.launch()
		urls = append(urls, l.url)
		eventually(t, "readiness", func() bool { return callHTTP(t.Context(), "GET", l.url+"/readyz", "", "").status == http.StatusOK })
	}
	stdout, stderr, code := output(t, command(t, "./examples/ledger"), "load", "--url", strings.Join(urls, ","), "--connections", "8", "--accounts", "20",
		"--duration", testrun.Size("300ms", "1s", "1s"), "--warmup", testrun.Size("50ms", "200ms", "200ms"), "--baseline", db, "--output", "json")
	require.Zero(t, code, stderr)
	var r map[string]float64
	require.NoError(t, json.Unmarshal([]byte(stdout), &r), stdout)
	for _, field := range []string{"transfers", "transfers_per_sec", "p50_ms", "p99_ms", "baseline_transfers_per_sec", "baseline_p50_ms", "baseline_p99_ms"} {
		require.Positive(t, r[field], "%s: %s", field, stdout)
	}
	for _, l := range urls {
		served := callHTTP(t.Context(), "GET", l+"/metrics", "", "").text
		require.Contains(t, served, `ledger_http_requests_total{code="20`)
		for _, metric := range []string{"waltz_applier_high_water_mark", "waltz_client_appends_total", "ledger_runs_total", "go_goroutines"} {
			require.Contains(t, served, metric)
		}
	}
	stdout, stderr, code = output(t, command(t, "./examples/ledger"), "check", "--log", log.url(), "--db", db)
	require.Zero(t, code, "%s\n%s", stdout, stderr)
	plain, err := postgres.OpenDB(db)
	require.NoError(t, err)
	defer func() { require.NoError(t, plain.Close()) }()
	var tables int
	require.NoError(t, plain.QueryRowContext(t.Context(), "SELECT count(*) FROM pg_tables WHERE tablename = 'ledger_baseline'").Scan(&tables))
	require.Zero(t, tables)
}
