package gateway_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// Every status of every operation in the document really comes, and has the form that it says.
func TestEveryRouteAndStatus(t *testing.T) {
	log := waltztest.New(t, 2)
	a := serve(t, log.Client(), gateway.Options{})
	closed := log.Client()
	require.NoError(t, closed.Close())
	down, hasty := serve(t, closed, gateway.Options{}), serve(t, log.Client(), gateway.Options{Timeout: time.Nanosecond})

	seen := map[string]bool{}
	note := func(got answer) { seen[fmt.Sprint(got.operation, " ", got.status)] = true }
	for _, path := range []string{transactions, "/v1/partitions/0/append"} {
		post := func(a *api, body string, headers ...string) { note(a.do(http.MethodPost, path, body, headers...)) }
		post(a, `{"kind":"k","data":1,"key":"k","write":["a:1"],"high_water_mark":-1,"request_id":"r"}`)
		post(a, `{"data":2,"high_water_mark":-1,"request_id":"r"}`)
		post(a, `{"write":["a:1"],"high_water_mark":-1}`)
		post(a, `{"data_text":"`+strings.Repeat("x", 1<<20+1)+`"}`)
		post(a, `{}`, "Content-Type", "text/plain")
		log.Delay(time.Hour)
		post(serve(t, log.Client(), gateway.Options{Timeout: 50 * time.Millisecond}), `{"high_water_mark":-1,"request_id":"late"}`)
		log.Delay(0)
	}
	a.refused(a.do(http.MethodPost, "/v1/partitions/0/append", "[{}]"), 400, "invalid", "one transaction")
	note(a.do(http.MethodGet, "/v1/feed?after=0:99", ""))
	note(a.do(http.MethodGet, "/v1/feed?partition=2", ""))
	note(a.do(http.MethodGet, feedPath+"?from=99", ""))
	note(hasty.do(http.MethodGet, transactions, ""))
	for _, got := range discarded(t) {
		note(got)
	}

	doc, err := contract()
	require.NoError(t, err)
	var documented []string
	for pattern, item := range doc.Paths.Map() {
		if strings.HasPrefix(pattern, "/v1/reports") || pattern == "/v1/tickets" { // packages reports and access serve and test these
			continue
		}
		for method, operation := range item.Operations() {
			for status := range operation.Responses.Map() {
				if status != "default" {
					documented = append(documented, operation.OperationID+" "+status)
				}
			}
			path := func(partition string) string {
				return strings.NewReplacer("{partition}", partition, "{id}", "0", "partition-of", "partition-of?key=k").Replace(pattern)
			}
			body := map[string]string{http.MethodPost: "{}"}[method]
			note(a.do(method, path("0"), body))
			note(a.do(method, path("2"), body))
			note(down.do(method, path("0"), body))
			bare, _, _ := strings.Cut(path("0"), "?")
			note(a.do(method, bare+"?nothing=1", body))
			// The gateway knows the parameters of the document, and no others.
			var names []string
			for _, p := range operation.Parameters {
				if p.Value.In == "query" {
					names = append(names, p.Value.Name)
				}
			}
			want := "want one of " + strings.Join(names, ", ")
			if names == nil {
				want = "this call takes none"
			}
			require.Equal(t, `unknown parameter "zzzzzzzzzzzz": `+want, a.do(method, bare+"?zzzzzzzzzzzz=1", body).text("detail"))
		}
	}
	require.ElementsMatch(t, documented, slices.Collect(maps.Keys(seen)))

	for path, want := range map[string]int{"/v1/nothing": 404, "/v1/partitions/0/": 404, "/v1/log": 405, transactions: 405} {
		response := a.open(http.MethodDelete, path, "")
		require.Equal(t, want, response.StatusCode, path)
		require.Equal(t, "application/problem+json", response.Header.Get("Content-Type"))
		require.Equal(t, want == 405, strings.Contains(response.Header.Get("Allow"), "GET"))
	}
}

func TestDescribesTheLog(t *testing.T) {
	log := waltztest.New(t, 3)
	c := log.Client()
	a := serve(t, c, gateway.Options{})
	log.Append(1, waltz.Transaction{})
	a.commit(`{"kind":"b"}`)
	require.NoError(t, c.DeclareKinds(t.Context(), "a"))

	require.Equal(t, c.LogID(), a.get("/v1/log").text("log_id"))
	require.JSONEq(t, `{"partitions":3,"high_water_marks":[0,0,-1]}`, unstamped(a.get("/v1/partitions").body))
	require.JSONEq(t, `{"partition":2,"high_water_mark":-1}`, a.get("/v1/partitions/2").body)
	require.JSONEq(t, fmt.Sprintf(`{"kinds":[{"kind":"a","header":%d},{"kind":"b","header":%d}]}`, waltz.NewKind[int]("a").Header, waltz.NewKind[int]("b").Header), a.get("/v1/kinds").body)
	for query, key := range map[string]string{"": "", "account:42": "account:42", "a%2Fb+%C3%A9": "a/b é"} {
		require.Equal(t, waltz.HashPartitioner(key, 3).String(), a.get("/v1/partition-of?key="+query).field("partition"))
	}
}
