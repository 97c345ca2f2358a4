package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func (a answer) transactionIDs() (ids []waltz.ID) {
	var all []fed
	_ = json.Unmarshal(a.fields()["transactions"], &all)
	for _, tx := range all {
		ids = append(ids, tx.ID)
	}
	return ids
}

func TestParametersAreUnderstoodOrRefused(t *testing.T) {
	a := serve(t, waltztest.New(t, 1).Client(), gateway.Options{})
	a.post(`[{"kind":"a"},{"kind":"b"},{"kind":"a,c"},{"header":7},{"write":["seat:1,2"],"high_water_mark":-1}]`)
	for query, want := range map[string][]waltz.ID{
		"kind=a,b": {0, 1}, "kind=b,+7&kind=a": {0, 1, 3}, "kind=a,c": {2}, "lock=seat:1,2": {4}, "lock=seat:%221,seat:2%22": nil,
		"since=1d&kind=b": {1}, "since=2020-03-01&kind=b": {1}, "until=1d": nil, "since=9999-01-01&until=1s": nil,
	} {
		require.Equal(t, want, a.get(transactions+"?"+query).transactionIDs(), query)
	}
	got, _ := a.follow("?from=0&lock=seat:1,2&data=none").transaction()
	require.Equal(t, waltz.ID(4), got.ID, "a feed without data still sees the locks")

	for path, want := range map[string]string{
		transactions + "?kind=a,":                            `kind ""`,
		transactions + "?kind=a" + strings.Repeat(",a", 100): "101 kinds",
		transactions + "?lock=seat:A1,seat:A2":               "one lock",
		transactions + "?lock=seat:1,hall:2":                 "one lock",
		transactions + "?lock=seat:%22a%22,seat:%22b%22":     "one lock",
		transactions + "?since=1h&until=2h":                  "earlier time",
		transactions + "?since=-1h":                          "minus sign",
		transactions + "?since=0":                            "would mean now",
		transactions + "?internal=false":                     "show, hide",
		transactions + "?cursor=":                            "first page",
		feedPath + "?problems=1":                             "status, events",
		"/v1/feed?from=0":                                    "end, start",
		"/v1/feed?partition=":                                "whole number",
		"/v1/feed?after=3":                                   "PARTITION:ID",
		"/v1/feed?after=0:1,0:2":                             "two marks",
	} {
		a.refused(a.do(http.MethodGet, path, ""), 400, "invalid", want)
	}
	a.refused(a.do(http.MethodGet, transactions, `{"from":3}`), 400, "invalid", "query")
	a.refused(a.post(`{}`, "If-Match", `"4"`), 400, "invalid", "high_water_mark")
}

func TestCursorPagesWithoutAPath(t *testing.T) {
	log := waltztest.New(t, 2)
	c := log.Client()
	fill(t, c, 0, make([]waltz.Transaction, 6))
	a := serveAs(t, c, caller.Caller{Prefix: "/waltz"})
	for query, want := range map[string][]waltz.ID{"?limit=2&since=1h&from=1&to=5": {1, 2, 3, 4, 5}, "?limit=2&order=desc&to=4": {4, 3, 2, 1, 0}} {
		page := a.get(transactions + query)
		first, got := page, page.transactionIDs()
		for page.text("cursor") != "" {
			page = a.get(transactions + query + "&cursor=" + page.text("cursor"))
			got = append(got, page.transactionIDs()...)
		}
		require.Equal(t, want, got)
		require.True(t, strings.HasPrefix(first.text("next"), "/waltz"+transactions+"?"))
		a.refused(a.do(http.MethodGet, "/v1/partitions/1/transactions"+query+"&cursor="+first.text("cursor"), ""), 400, "invalid", "same partition")
	}
	require.JSONEq(t, `[{"url":"/waltz"}]`, a.get("/v1/openapi.json").field("servers"))
}

func TestOnlyCommittedKindsGetNames(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	a := serve(t, c, gateway.Options{})
	const lock = `"write":["a:1"],"high_water_mark":-1`
	a.refused(a.post(`[{"kind":"won",`+lock+`},{"kind":"lost",`+lock+`}]`), 409, "incomplete", "1 of 2")
	require.JSONEq(t, fmt.Sprintf(`[{"kind":"won","header":%d}]`, txn.HeaderOf("won")), a.get("/v1/kinds").field("kinds"))

	var one, other string
	for i, seen := 0, map[waltz.Header]string{}; one == ""; i++ {
		other = fmt.Sprint("kind-", i)
		one = seen[txn.HeaderOf(other)]
		seen[txn.HeaderOf(other)] = other
	}
	a.refused(a.post(fmt.Sprintf(`[{"kind":%q},{"kind":%q}]`, one, other)), 400, "invalid", "same header")
	require.NoError(t, c.DeclareKinds(t.Context(), one))
	a.refused(a.post(fmt.Sprintf(`{"kind":%q}`, other)), 400, "invalid", "same header")

	var names []string
	for i := range 998 {
		names = append(names, fmt.Sprint("order-", i))
	}
	require.NoError(t, c.DeclareKinds(t.Context(), names...))
	full := a.post(`{"kind":"paid"}`)
	require.Equal(t, "1", full.field("transaction_id"))
	require.Contains(t, full.text("warning"), `no room for the name "paid"`)
}

// A name is declared after the commit. A reader elsewhere has it for the first transaction all the same.
func TestReaderWaitsForANewName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := waltztest.New(t, 1).Client()
		names := notation.NewNames(c)
		nameOf := func(kind string, age time.Duration) (string, time.Duration) {
			began := time.Now()
			name, err := names.Of(t.Context(), &waltz.Committed{Header: txn.HeaderOf(kind), Time: began.Add(-age)})
			require.NoError(t, err)
			return name, time.Since(began)
		}
		declared := make(chan error, 1)
		time.AfterFunc(300*time.Millisecond, func() { declared <- c.DeclareKinds(t.Context(), "paid") })
		name, _ := nameOf("paid", 0)
		require.Equal(t, "paid", name)
		require.NoError(t, <-declared)

		_, waited := nameOf("old", time.Minute)
		require.Less(t, waited, 25*time.Millisecond)
		_, waited = nameOf("undeclared", 0)
		require.Less(t, waited, 2*time.Second)
		_, waited = nameOf("undeclared", 0)
		require.Less(t, waited, 25*time.Millisecond, "it waits once for a header")
	})
}
