package reports_test

import (
	"bufio"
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
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// patience ends long after a correct test is over.
const patience = 2 * time.Minute

const (
	totals = "/v1/reports/sales/totals"
	best   = "/v1/reports/sales/best"
)

type sale struct {
	Item   string
	Pieces int64
	Shelf  *string
}

var sold = waltz.NewKind[sale]("sold")

const salesFile = `sink: sales
source:
  headers: [sold]
  record: { Item: text, Pieces: int64, Shelf: text? }
target: %q
errors: dead_letter
views:
  - table: totals
    key: { item: d.Item }
    add: { pieces: d.Pieces }
    set: { shelf: d.Shelf }
derived:
  - view: best
    materialized: true
    sql: SELECT item, pieces AS best_pieces FROM totals ORDER BY pieces DESC LIMIT 100
`

// shop is a log and a sink of it.
type shop struct {
	t      testing.TB
	client *waltz.Client
	sink   *sinks.Sink
}

func sqliteFile(t testing.TB) string { return "sqlite://" + filepath.Join(t.TempDir(), "reports.db") }

func newShop(t testing.TB, client *waltz.Client, db string) *shop {
	sink, err := sinks.Parse("sales.yaml", fmt.Appendf(nil, salesFile, db), sinks.Options{})
	require.NoError(t, err)
	return &shop{t, client, sink}
}

// run runs the sink until stop is called, or the test ends.
func (s *shop) run() (stop func()) {
	view, err := s.sink.Open(s.t.Context(), s.client, applier.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(s.t, err)
	return runUntilStop(s.t, view)
}

func runUntilStop(t testing.TB, view interface {
	Run(context.Context) error
	Close() error
},
) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = view.Run(ctx) })
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		require.NoError(t, view.Close())
	})
	t.Cleanup(stop)
	return stop
}

// sell returns the position of the sale, as after takes it.
func (s *shop) sell(item string, pieces int64) string {
	return s.append(fmt.Sprintf(`{"Item":%q,"Pieces":%d}`, item, pieces))
}

func (s *shop) append(data string) string {
	id, err := s.client.Append(s.t.Context(), 0, waltz.Transaction{Header: sold.Header, Data: []byte(data)})
	require.NoError(s.t, err)
	return fmt.Sprint("0:", id)
}

// serve serves all reports of the sink.
func (s *shop) serve(o reports.Options) *api {
	return serve(s.t, s.client, reports.Sources{Reports: []string{"sales/*"}, Sinks: []reports.Sink{s.sink}}, o)
}

func newServer(t testing.TB, client *waltz.Client, from reports.Sources, o reports.Options) *reports.Server {
	selected, err := reports.Select(t.Context(), from)
	require.NoError(t, err)
	if o.Timeout == 0 {
		o.Timeout = patience
	}
	server := reports.New(client, selected, o)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	return server
}

// api is a caller that holds each answer against the OpenAPI document.
type api struct {
	t      testing.TB
	server *reports.Server
	url    string
	client *http.Client
	token  string // without a policy, it is the key of the caller
}

func serve(t testing.TB, client *waltz.Client, from reports.Sources, o reports.Options) *api {
	server := newServer(t, client, from, o)
	web := httptest.NewServer(withCaller(server))
	t.Cleanup(web.Close)
	web.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = 1000
	return &api{t: t, server: server, url: web.URL, client: web.Client()}
}

func withCaller(server *reports.Server) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := caller.Caller{Key: r.Header.Get("Authorization"), Prefix: r.Header.Get("Prefix")}
		server.ServeHTTP(w, r.WithContext(caller.NewContext(r.Context(), who)))
	})
}

// as returns another caller.
func (a api) as(token string) *api {
	a.token = token
	return &a
}

// send sends a GET. headers are names and values in turns.
func (a *api) send(path string, headers ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(a.t.Context(), http.MethodGet, a.url+path, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+a.token)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return a.client.Do(r)
}

// fetch returns the body of an answer that must be 200. Any goroutine may call it.
func (a *api) fetch(path string) (string, error) {
	response, err := a.send(path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", path, body)
	}
	return string(body), err
}

// answer has the members of a page, an event, a list or a problem.
type answer struct {
	body                 string
	Status               int
	Code, Detail         string
	LogID                string `json:"log_id"`
	State, Reason        string
	Marks                []int64
	Rows                 json.RawMessage
	Cursor, Next         string
	Reports, Unavailable []struct{ Name, Path, Source, Code string }
}

func (a answer) names() (all []string) {
	for _, r := range a.Reports {
		all = append(all, r.Name)
	}
	return all
}

var contract = sync.OnceValues(func() (*openapi3.T, error) {
	doc, err := openapi3.NewLoader().LoadFromFile("../openapi.yaml")
	if err != nil {
		return nil, err
	}
	for _, s := range doc.Components.Schemas {
		if len(s.Value.Properties) > 0 { // so a member that the document lacks fails a test
			s.Value.AdditionalProperties.Has = new(false)
		}
	}
	return doc, nil
})

func decode(t testing.TB, schema *openapi3.SchemaRef, body []byte) answer {
	t.Helper()
	var value any
	require.NoError(t, json.Unmarshal(body, &value), "%s", body)
	require.NoError(t, schema.Value.VisitJSON(value))
	got := answer{body: string(body), Status: http.StatusOK}
	require.NoError(t, json.Unmarshal(body, &got))
	return got
}

func (a *api) do(path string, headers ...string) answer {
	a.t.Helper()
	response, err := a.send(path, headers...)
	require.NoError(a.t, err)
	defer response.Body.Close()
	require.NotEqual(a.t, "text/event-stream", response.Header.Get("Content-Type"))
	body, err := io.ReadAll(response.Body)
	require.NoError(a.t, err)
	require.Equal(a.t, response.StatusCode == http.StatusServiceUnavailable, response.Header.Get("Retry-After") != "")

	doc, err := contract()
	require.NoError(a.t, err)
	pattern := map[int]string{2: "", 4: "/{source}/{view}", 5: "/{source}/{view}/feed"}[strings.Count(response.Request.URL.EscapedPath(), "/")]
	responses := doc.Paths.Value(reports.Path + pattern).Get.Responses
	documented := responses.Status(response.StatusCode)
	if response.StatusCode == http.StatusForbidden {
		documented = responses.Default()
	}
	require.NotNil(a.t, documented, "%s: %s", path, body)
	return decode(a.t, documented.Value.Content.Get(response.Header.Get("Content-Type")).Schema, body)
}

// get returns an answer that must be 200.
func (a *api) get(path string, headers ...string) answer {
	a.t.Helper()
	got := a.do(path, headers...)
	require.Equal(a.t, http.StatusOK, got.Status, got.body)
	return got
}

// refused expects a problem, whose status and code are written as in "404 not-found".
func (a *api) refused(path, want, detail string) answer {
	a.t.Helper()
	got := a.do(path)
	require.Equal(a.t, want, fmt.Sprint(got.Status, " ", got.Code), "%s: %s", path, got.body)
	require.Contains(a.t, got.Detail, detail, path)
	return got
}

// events reads server-sent events.
type events struct {
	t     testing.TB
	lines *bufio.Scanner
	io.Closer
}

func (a *api) follow(report string, headers ...string) *events {
	a.t.Helper()
	response, err := a.send(report+"/feed", headers...)
	require.NoError(a.t, err)
	a.t.Cleanup(func() { response.Body.Close() })
	require.Equal(a.t, http.StatusOK, response.StatusCode)
	return &events{a.t, bufio.NewScanner(response.Body), response.Body}
}

// read returns the next event, or nothing at the end. Any goroutine may call it.
func (e *events) read() (name, data string) {
	for e.lines.Scan() && e.lines.Text() != "" {
		switch field, value, _ := strings.Cut(e.lines.Text(), ": "); field {
		case "event":
			name = value
		case "data":
			data = value
		}
	}
	return name, data
}

// until returns the data of the next event with a name.
func (e *events) until(want string) answer {
	e.t.Helper()
	doc, err := contract()
	require.NoError(e.t, err)
	for {
		name, data := e.read()
		require.NotEmpty(e.t, name, "the feed has ended before the event %s", want)
		switch {
		case name != want:
		case name == "changed":
			return decode(e.t, doc.Components.Schemas["ReportStatus"], []byte(data))
		case name == "problem", name == "offline":
			return decode(e.t, doc.Components.Schemas["Problem"], []byte(data))
		default:
			return answer{}
		}
	}
}

// reach reads up to the event whose mark of partition 0 is a position. Any goroutine may call it.
func (e *events) reach(position string) error {
	want := `"marks":[` + strings.TrimPrefix(position, "0:") + `]`
	for {
		name, data := e.read()
		if name == "" {
			return fmt.Errorf("the feed has ended before %s", position)
		}
		if name == "changed" && strings.Contains(data, want) {
			return nil
		}
	}
}
