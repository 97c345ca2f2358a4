package gateway_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/legacy"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/waltz"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience ends long after a correct test is over.
const patience = 2 * time.Minute

const (
	transactions = "/v1/partitions/0/transactions"
	feedPath     = "/v1/partitions/0/feed"
)

// contract is the OpenAPI document as the gateway serves it. Its objects are closed, so a field
// that it lacks fails a test.
var contract = sync.OnceValues(func() (*openapi3.T, error) {
	w := httptest.NewRecorder()
	gateway.New(&waltz.Client{}, gateway.Options{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/openapi.json", nil))
	doc, err := openapi3.NewLoader().LoadFromData(w.Body.Bytes())
	if err != nil {
		return nil, err
	}
	for _, s := range doc.Components.Schemas {
		closeObjects(s)
	}
	doc.Servers = nil
	return doc, doc.Validate(context.Background())
})

func closeObjects(s *openapi3.SchemaRef) {
	if s == nil {
		return
	}
	if len(s.Value.Properties) > 0 {
		s.Value.AdditionalProperties.Has = new(false)
	}
	if s.Value.Type == nil { // any value: the validator alone would refuse null
		s.Value.Nullable = true
	}
	closeObjects(s.Value.Items)
	for _, p := range s.Value.Properties {
		closeObjects(p)
	}
}

var router = sync.OnceValues(func() (routers.Router, error) {
	doc, err := contract()
	if err != nil {
		return nil, err
	}
	return legacy.NewRouter(doc)
})

// api is a gateway, and a caller that holds each answer against the contract.
type api struct {
	t *testing.T
	*httptest.Server
}

func serve(t *testing.T, c *waltz.Client, o gateway.Options) *api {
	if o.Timeout == 0 {
		o.Timeout = patience
	}
	if o.Probe == 0 {
		o.Probe = patience
	}
	h := gateway.New(c, o)
	return serveHandler(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(caller.NewContext(r.Context(), caller.Caller{Key: r.Header.Get(callerHeader)})))
	}))
}

// callerHeader names the caller of a test's request.
const callerHeader = "Test-Caller"

func serveHandler(t *testing.T, h http.Handler) *api {
	a := &api{t, httptest.NewServer(h)}
	t.Cleanup(a.Close)
	return a
}

type answer struct {
	status    int
	header    http.Header
	body      string
	operation string
}

// fields returns the members of the body.
func (a answer) fields() (all map[string]json.RawMessage) {
	if err := json.Unmarshal([]byte(a.body), &all); err != nil {
		panic(a.body)
	}
	return all
}

func (a answer) field(name string) string { return string(a.fields()[name]) }

func (a answer) text(name string) (text string) {
	_ = json.Unmarshal(a.fields()[name], &text)
	return text
}

// open sends a request. headers are names and values in turns.
func (a *api) open(method, path, body string, headers ...string) *http.Response {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), patience)
	a.t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, method, a.URL+path, strings.NewReader(body))
	require.NoError(a.t, err)
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response, err := a.Client().Do(r)
	require.NoError(a.t, err)
	a.t.Cleanup(func() { response.Body.Close() })
	return response
}

func (a *api) do(method, path, body string, headers ...string) answer {
	a.t.Helper()
	response := a.open(method, path, body, headers...)
	var raw []byte
	var err error
	stream := response.Header.Get("Content-Type") == "text/event-stream"
	if !stream {
		raw, err = io.ReadAll(response.Body)
		require.NoError(a.t, err)
	}
	require.NoError(a.t, response.Body.Close())

	routes, err := router()
	require.NoError(a.t, err)
	in := &openapi3filter.RequestValidationInput{Request: response.Request, Options: &openapi3filter.Options{
		AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, SkipSettingDefaults: true, ExcludeResponseBody: stream,
	}}
	in.Route, in.PathParams, err = routes.FindRoute(in.Request)
	require.NoError(a.t, err, path)
	if response.StatusCode == http.StatusOK && !strings.HasPrefix(body, "\ufeff") {
		in.Request.Body = io.NopCloser(strings.NewReader(body))
		require.NoError(a.t, openapi3filter.ValidateRequest(a.t.Context(), in), "the gateway takes what the document does not")
	}
	documented := in.Route.Operation.Responses.Status(response.StatusCode)
	require.NotNil(a.t, documented, "%s: %d %s", path, response.StatusCode, raw)
	require.NotNil(a.t, documented.Value.Content.Get(response.Header.Get("Content-Type")))
	require.NoError(a.t, openapi3filter.ValidateResponse(a.t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: in, Status: response.StatusCode, Header: response.Header, Body: io.NopCloser(bytes.NewReader(raw)), Options: in.Options,
	}))
	return answer{response.StatusCode, response.Header, string(raw), in.Route.Operation.OperationID}
}

func (a *api) post(body string, headers ...string) answer {
	a.t.Helper()
	return a.do(http.MethodPost, transactions, body, headers...)
}

// get returns an answer that must be 200.
func (a *api) get(path string) answer {
	a.t.Helper()
	got := a.do(http.MethodGet, path, "")
	require.Equal(a.t, http.StatusOK, got.status, got.body)
	return got
}

// commit returns the ID of a transaction that must commit.
func (a *api) commit(body string) (id waltz.ID) {
	a.t.Helper()
	got := a.post(body)
	require.Equal(a.t, http.StatusOK, got.status, got.body)
	require.NoError(a.t, json.Unmarshal([]byte(got.field("transaction_id")), &id))
	return id
}

func (a *api) refused(got answer, status int, code, detail string) {
	a.t.Helper()
	require.Equal(a.t, status, got.status, got.body)
	require.Equal(a.t, code, got.text("code"))
	require.Contains(a.t, got.text("detail"), detail)
}

type event struct{ name, id, data string }

// events reads server-sent events, and holds their data against the contract.
type events struct {
	t     *testing.T
	lines *bufio.Scanner
	io.Closer
}

func (a *api) follow(query string, headers ...string) *events {
	a.t.Helper()
	return a.stream(feedPath+query, headers...)
}

func (a *api) stream(path string, headers ...string) *events {
	a.t.Helper()
	response := a.open(http.MethodGet, path, "", headers...)
	require.Equal(a.t, http.StatusOK, response.StatusCode)
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 8<<20)
	return &events{a.t, lines, response.Body}
}

// until returns the next event with a name.
func (s *events) until(name string) event {
	s.t.Helper()
	for {
		e := s.next()
		require.NotZero(s.t, e, "the feed has ended before the event %q", name)
		if e.name == name {
			return e
		}
	}
}

// next returns the zero event at the end.
func (s *events) next() (e event) {
	s.t.Helper()
	for s.lines.Scan() && s.lines.Text() != "" {
		switch name, value, _ := strings.Cut(s.lines.Text(), ": "); name {
		case "event":
			e.name = value
		case "id":
			e.id = value
		case "data":
			e.data = value
		default:
			require.Equal(s.t, "retry", name)
		}
	}
	if e == (event{}) || e.name == "online" {
		return e
	}
	doc, err := contract()
	require.NoError(s.t, err)
	var data any
	require.NoError(s.t, json.Unmarshal([]byte(e.data), &data))
	schema := map[string]string{"": "Transaction", "mark": "HighWaterMark", "problem": "Problem", "offline": "Problem", "void": "Voiding"}[e.name]
	if e.name == "mark" && strings.Contains(e.data, "high_water_marks") {
		schema = "HighWaterMarks"
	}
	require.NoError(s.t, doc.Components.Schemas[schema].Value.VisitJSON(data))
	return e
}

// fill appends transactions in their order.
func fill(t testing.TB, c *waltz.Client, p waltz.Partition, txs []waltz.Transaction) {
	for len(txs) > 0 {
		ids, err := c.AppendBatch(t.Context(), p, txs[:min(len(txs), 5000)])
		require.NoError(t, err)
		txs = txs[len(ids):]
	}
}
