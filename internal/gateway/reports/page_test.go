package reports_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func runningShop(t *testing.T) *shop {
	s := newShop(t, waltztest.New(t, 1).Client(), sqliteFile(t))
	s.run()
	return s
}

func TestACallerReadsItsOwnWrite(t *testing.T) {
	s := newShop(t, waltztest.New(t, 2).Client(), sqliteFile(t))
	s.run()
	a := s.serve(reports.Options{})
	require.JSONEq(t, fmt.Sprintf(`{"log_id":%q,"marks":[-1,-1],"stamps":["0","0"],"state":"complete","rows":[],"cursor":null,"next":null}`, s.client.LogID()),
		a.get(totals+"?after=0:-1,1:-1&for=decision").body)

	var early errgroup.Group
	var late string
	early.Go(func() (err error) {
		late, err = a.fetch(best + "?after=1:-1&after=0:19")
		return err
	})
	for i := range int64(20) {
		got := a.get(best + "?after=" + s.sell("tea", 1))
		require.Equal(t, []int64{i, -1}, got.Marks)
		require.JSONEq(t, fmt.Sprintf(`[{"item":"tea","best_pieces":%d}]`, i+1), string(got.Rows))
	}
	require.NoError(t, early.Wait())
	require.Contains(t, late, `"best_pieces":20`)
}

func TestFiltersOrdersAndPages(t *testing.T) {
	s := runningShop(t)
	a := s.serve(reports.Options{})
	const odd = `a&b="c" +'; --`
	s.sell("tea", 1<<60)
	s.sell(odd, 3)
	a.get(totals + "?after=" + s.append(`{"Item":"milk","Pieces":2,"Shelf":"cold"}`))

	for query, want := range map[string]string{
		"where.item=tea":                     `[{"item":"tea","pieces":"1152921504606846976","shelf":null}]`,
		"where.item=" + url.QueryEscape(odd): fmt.Sprintf(`[{"item":%q,"pieces":3,"shelf":null}]`, odd),
		"where.pieces=2&where.shelf=cold":    `[{"item":"milk","pieces":2,"shelf":"cold"}]`,
		"where.pieces=2&null=shelf":          `[]`,
		"where[item]=milk":                   `[{"item":"milk","pieces":2,"shelf":"cold"}]`,
		"where.item=":                        `[]`,
	} {
		require.JSONEq(t, want, string(a.get(totals+"?"+query).Rows), query)
	}

	first := a.get(totals+"?order=-item&limit=1&null=shelf", "Prefix", "/waltz")
	require.Contains(t, string(first.Rows), `"tea"`)
	require.Equal(t, "/waltz"+totals+"?cursor="+first.Cursor+"&limit=1&null=shelf&order=-item", first.Next)
	second := a.get(strings.TrimPrefix(first.Next, "/waltz"))
	require.Contains(t, string(second.Rows), `"pieces":3`)
	require.Empty(t, second.Next)
	a.refused(totals+"?order=item&null=shelf&cursor="+first.Cursor, "400 invalid", "cursor")
	a.refused(best+"?cursor="+first.Cursor, "400 invalid", "cursor")
	require.NotEmpty(t, a.get(totals+"?order=shelf&limit=1").Cursor, "a small report needs no index")
}

func TestParametersThatCannotBeMeantAreRefused(t *testing.T) {
	a := runningShop(t).serve(reports.Options{})
	for query, detail := range map[string]string{
		"item=tea":                   "where.COLUMN",
		"where=item":                 "where.COLUMN",
		"limt=1":                     `did you mean "limit"`,
		"limit=0":                    "from 1 to 10000",
		"limit=10001":                "from 1 to 10000",
		"limit=":                     "from 1 to 10000",
		"limit=1&limit=2":            "give it once",
		"after=4711":                 "such as 0:4711",
		"after=":                     "such as 0:4711",
		"after=0:undefined":          "such as 0:4711",
		"after=0:-2":                 "such as 0:4711",
		"after=0:9007199254740992":   "no log gets that long",
		"after=1:0":                  "no partition 1",
		"for=decisions":              "want decision",
		"for=":                       "want decision",
		"cursor=":                    "cursor is empty",
		"cursor=null":                "cursor",
		"order=":                     "each column once",
		"order=item,":                "each column once",
		"order=item,-item":           "each column once",
		"order=desc":                 "desc",
		"where.=1":                   "no column",
		"null=":                      "no column",
		"where.item=a&where.item=b":  "give it once",
		"where.shelf=a&null=shelf":   "two filters",
		"where.item=a&where[item]=b": "two filters",
		"where[item=a":               "unknown parameter",
		"where.itme=a":               "itme",
		"where.pieces=many":          "pieces",
		"where.pieces=1,2":           "pieces",
		"where.item=%00":             "item",
		"where.item=%ff":             "item",
		"where.item=%zz":             "percent-encode",
		"where.item=a;limit=1":       "percent-encode",
		"where.itme=a&after=0:99999": "itme", // long before the wait would end
	} {
		a.refused(totals+"?"+query, "400 invalid", detail)
	}
	a.refused(reports.Path+"?limit=1", "400 invalid", "takes none")
	a.refused(totals+"/feed?where.item=a", "400 invalid", "no filters")
	a.refused(totals+"/feed?after=0:1", "400 invalid", "no position")
	a.refused(totals+"/feed?problems=yes", "400 invalid", "want events")

	for request, want := range map[string]int{"POST " + totals: 405, "DELETE " + reports.Path: 405, "GET /v1/reports/sales": 404, "HEAD " + totals + "/feed": 200} {
		method, path, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		a.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, nil))
		require.Equal(t, want, w.Code, request)
		require.Equal(t, want == http.StatusMethodNotAllowed, w.Header().Get("Allow") != "")
	}
}

func TestALateViewSaysWhoIsBehind(t *testing.T) {
	s := newShop(t, waltztest.New(t, 1).Client(), sqliteFile(t))
	s.run()()
	position := s.sell("tea", 1)
	a := s.serve(reports.Options{Timeout: 100 * time.Millisecond})
	for after, want := range map[string]string{position: "check that it is running", "0:7": "the log has no transaction 0:7 yet"} {
		var got answer
		for end := time.Now().Add(patience); !strings.Contains(got.Detail, want); { // on a slow machine, the read itself is late
			require.True(t, time.Now().Before(end), got.body)
			got = a.do(totals + "?after=" + after)
			require.Equal(t, http.StatusServiceUnavailable, got.Status, got.body)
		}
		require.Equal(t, "behind", got.Code)
		require.Equal(t, []int64{-1}, got.Marks)
	}
}

func TestADeadLetterRefusesDecisionsOnly(t *testing.T) {
	s := runningShop(t)
	a := s.serve(reports.Options{})
	a.get(totals + "?for=decision&after=" + s.sell("tea", 1))
	spoiled := s.append(`{"Item":"tea","Pieces":"a secret"}`)
	got := a.get(totals + "?after=" + spoiled)
	require.Equal(t, "incomplete", got.State)
	require.Contains(t, got.Reason, "dead letter")
	require.NotContains(t, got.body, "secret")
	a.refused(totals+"?for=decision", "409 not-for-decisions", "dead letter")
	a.refused(totals+"?for=decision&after=0:99", "409 not-for-decisions", "dead letter")
}

func TestAViewOfAnotherLog(t *testing.T) {
	s := runningShop(t)
	other := shop{t, waltztest.New(t, 1).Client(), s.sink}
	a := other.serve(reports.Options{})
	require.Equal(t, s.client.LogID(), a.get(totals).LogID)
	a.refused(totals+"?after=0:0", "409 diverged", "log")
	a.refused(totals+"?for=decision", "409 not-for-decisions", "log")
}
