package main

import (
	"bytes"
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
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/legacy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/examples/ledger/api"
	"github.com/waltz-log/waltz/examples/ledger/audit"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/relay"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var (
	servers dbtest.Servers
	built   testrun.Programs
)

func TestMain(m *testing.M) {
	code := servers.Run(m)
	built.Remove()
	os.Exit(code)
}

const patience = time.Minute

func onEachSystem(t *testing.T, test func(t *testing.T, system string)) {
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			test(t, system)
		})
	}
}

func serverOf(t *testing.T, system string) *dbtest.Server {
	if system == "postgresql" {
		return servers.PostgreSQL(t)
	}
	return servers.MariaDB(t)
}

func newDatabase(t *testing.T, system string) string {
	if system == "sqlite" {
		return "sqlite://" + filepath.Join(t.TempDir(), "view.db")
	}
	return serverOf(t, system).NewDatabase(t)
}

// output collects what a command prints.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// succeed runs a command in this process, and returns its stdout.
func succeed(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr output
	require.Zero(t, run(t.Context(), args, &stdout, &stderr), "ledger %s: %s%s", args, &stdout, &stderr)
	return stdout.String()
}

// contract is the OpenAPI document as it is served. Its objects are closed, so a member that it lacks fails a test.
var contract = sync.OnceValues(func() (routers.Router, error) {
	w := httptest.NewRecorder()
	new(api.API).Routes().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/openapi.json", nil))
	doc, err := openapi3.NewLoader().LoadFromData(w.Body.Bytes())
	if err != nil {
		return nil, err
	}
	for _, s := range doc.Components.Schemas {
		closeObjects(s)
	}
	doc.Servers = nil
	return legacy.NewRouter(doc)
})

func closeObjects(s *openapi3.SchemaRef) {
	if s == nil {
		return
	}
	if len(s.Value.Properties) > 0 {
		s.Value.AdditionalProperties.Has = new(false)
	}
	closeObjects(s.Value.Items)
	for _, p := range s.Value.Properties {
		closeObjects(p)
	}
}

// bank is an instance whose clock and relay a test controls. Each answer is held against the OpenAPI document.
type bank struct {
	*service.Service
	t       *testing.T
	db      service.Database
	routes  http.Handler
	ahead   *atomic.Int64 // how far its clock is ahead, as a time.Duration
	numbers *atomic.Int64 // the last account or key
	stop    func()
}

func startBank(t *testing.T, log, address string) *bank {
	db, err := service.ParseDatabase(address)
	require.NoError(t, err)
	logger := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	s, err := service.Open(t.Context(), service.Options{Log: log, Database: db, Logger: logger})
	require.NoError(t, err)

	b := &bank{Service: s, t: t, db: db, ahead: new(atomic.Int64), numbers: new(atomic.Int64)}
	s.Now = func() time.Time { return time.Now().Add(time.Duration(b.ahead.Load())) }
	b.routes = (&api.API{
		Ledger: s.Ledger, Answers: serve.Answers{Fault: s.Fault, Logger: logger}, Circuit: &api.Circuit{},
		Readiness: &serve.Readiness{Log: s.Log, View: s.Applier}, Gate: admission.New(admission.Options{RequestMax: patience}),
	}).Routes()

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, s.Applier.Run(ctx)) })
	b.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		assert.NoError(t, s.Close())
	})
	t.Cleanup(b.stop)
	return b
}

// in returns the bank for a subtest.
func (b bank) in(t *testing.T) *bank {
	b.t = t
	return &b
}

type answer struct {
	status int
	header http.Header
	body   string
}

// get returns a member of the body as a text. Further names lead into objects.
func (a answer) get(names ...string) string {
	var v any
	d := json.NewDecoder(strings.NewReader(a.body))
	d.UseNumber()
	_ = d.Decode(&v)
	for _, name := range names {
		object, _ := v.(map[string]any)
		v = object[name]
	}
	return fmt.Sprint(v)
}

func (b *bank) send(route, key, body string) answer {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()
	method, path, _ := strings.Cut(route, " ")
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Idempotency-Key", key)
	w := httptest.NewRecorder()
	b.routes.ServeHTTP(w, r)
	a := answer{w.Code, w.Header(), w.Body.String()}

	router, err := contract()
	require.NoError(b.t, err)
	in := &openapi3filter.RequestValidationInput{Request: r, Options: &openapi3filter.Options{SkipSettingDefaults: true, IncludeResponseStatus: true}}
	in.Route, in.PathParams, err = router.FindRoute(r)
	require.NoError(b.t, err, route)
	if r.Body = io.NopCloser(strings.NewReader(body)); a.status < http.StatusBadRequest {
		assert.NoError(b.t, openapi3filter.ValidateRequest(ctx, in), "the ledger takes what the document does not")
	}
	assert.NoError(b.t, openapi3filter.ValidateResponse(ctx, &openapi3filter.ResponseValidationInput{
		RequestValidationInput: in, Status: a.status, Header: a.header, Body: io.NopCloser(w.Body), Options: in.Options,
	}), a.body)
	return a
}

// want sends a request with a new key. It must get a status, or else 409 with a reason.
func (b *bank) want(outcome any, route, body string, args ...any) answer {
	b.t.Helper()
	a := b.send(route, fmt.Sprint("key-", b.numbers.Add(1)), fmt.Sprintf(body, args...))
	if a.status == http.StatusConflict {
		require.Equal(b.t, outcome, a.get("reason"), a.body)
	} else {
		require.Equal(b.t, outcome, a.status, a.body)
	}
	return a
}

// read answers a GET once the tables show all of the log.
func (b *bank) read(path string, args ...any) answer {
	b.t.Helper()
	require.NoError(b.t, b.CatchUp(b.t.Context()))
	return b.want(http.StatusOK, "GET "+fmt.Sprintf(path, args...), "")
}

// unused returns a new number of an account in a partition.
func (b *bank) unused(partition int) int64 {
	for {
		if n := b.numbers.Add(1); int(ledger.PartitionOf(b.Log, ledger.Account(n))) == partition {
			return n
		}
	}
}

func (b *bank) open(partition int, opening string) int64 {
	b.t.Helper()
	n := b.unused(partition)
	b.want(http.StatusCreated, fmt.Sprint("PUT /v1/accounts/", n), "%s", opening)
	return n
}

func (b *bank) transfer(outcome any, from, to, amount int64) answer {
	b.t.Helper()
	return b.want(outcome, "POST /v1/transfers", `{"from":%d,"to":%d,"amount_minor":%d}`, from, to, amount)
}

// balances returns the balance of each account, and its available balance after a slash if that differs.
func (b *bank) balances(accounts ...int64) string {
	b.t.Helper()
	var all []string
	for _, n := range accounts {
		a := b.read("/v1/accounts/%d", n)
		all = append(all, strings.TrimSuffix(a.get("balance_minor")+"/"+a.get("available_minor"), "/"+a.get("balance_minor")))
	}
	return strings.Join(all, " ")
}

// audit must find no problem.
func (b *bank) audit() *audit.Report {
	b.t.Helper()
	require.NoError(b.t, b.CatchUp(b.t.Context()))
	db, err := b.db.Connect(b.t.Context())
	require.NoError(b.t, err)
	defer db.Close()
	r, err := audit.Run(b.t.Context(), b.Log, db, b.db.Dialect)
	require.NoError(b.t, err)
	require.Empty(b.t, r.Differences)
	return r
}

// settle runs a relay until no money is in transit.
func (b *bank) settle() {
	b.t.Helper()
	err := serve.While(b.t.Context(), func(context.Context) error {
		poll.Eventually(b.t, func() bool { return b.audit().Pending == 0 }, patience, 20*time.Millisecond)
		return nil
	}, func(ctx context.Context) error { return relay.Run(ctx, b.Ledger, slog.Default()) })
	require.NoError(b.t, err)
}
