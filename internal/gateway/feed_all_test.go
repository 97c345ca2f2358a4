package gateway_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type fed struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"transaction_id"`
	Kind      string          `json:"kind"`
	Text      string          `json:"data_text"`
}

func (s *events) transaction() (tx fed, id string) {
	s.t.Helper()
	e := s.until("")
	require.NoError(s.t, json.Unmarshal([]byte(e.data), &tx))
	return tx, e.id
}

// Writes, reads and reconnects come in a random order, so transactions come from tails and from turns.
func TestFeedOfAllPartitionsHasNoGapOrRepeat(t *testing.T) {
	t.Parallel()
	const partitions = 3
	log := waltztest.New(t, partitions)
	gateways := []*api{serve(t, log.Client(), gateway.Options{}), serve(t, log.Client(), gateway.Options{})}
	gateways[0].stream("/v1/feed?kind=9") // it keeps the tails of one gateway
	const path = "/v1/feed?from=start&kind=1&data=text"
	random := rand.New(rand.NewPCG(1, 2))
	feed := gateways[0].stream(path)
	cursor := feed.next().id
	var want [partitions][]fed
	for step, unread := 0, 0; step < 300 || unread > 0; step++ {
		switch n := random.IntN(10); {
		case n < 5 && step < 300:
			p, header := waltz.Partition(random.IntN(partitions)), waltz.Header(min(random.IntN(4), 1))
			text := strings.Repeat(fmt.Sprint(step%10), []int{1, 1, 1, 9000, 70_000}[random.IntN(5)])
			if id := log.Append(p, waltz.Transaction{Header: header, Data: []byte(text)}); header == 1 {
				want[p] = append(want[p], fed{Partition: p, ID: id, Text: text})
				unread++
			}
		case n == 9:
			require.NoError(t, feed.Close())
			feed = gateways[random.IntN(2)].stream(path, "Last-Event-ID", cursor)
		case unread > 0:
			var got fed
			got, cursor = feed.transaction()
			require.Equal(t, want[got.Partition][0], got)
			want[got.Partition] = want[got.Partition][1:]
			unread--
		}
	}

	a := gateways[0]
	for end := 1; end < len(cursor); end++ {
		a.refused(a.do(http.MethodGet, "/v1/feed?last_event_id="+cursor[:end], ""), 400, "invalid", "whole id")
	}
	a.refused(a.do(http.MethodGet, "/v1/feed?partition=0,1", "", "Last-Event-ID", cursor), 400, "invalid", "other partitions")
	a.refused(a.do(http.MethodGet, feedPath, "", "Last-Event-ID", cursor), 400, "invalid", "ID-STAMP")
}

func TestFeedIsFairAmongPartitions(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 2)
	c := log.Client()
	const backlog = 200
	fill(t, c, 0, slices.Repeat([]waltz.Transaction{{Data: bytes.Repeat([]byte("x"), 30_000)}}, backlog))
	feed := serve(t, c, gateway.Options{}).stream("/v1/feed?from=start")
	feed.transaction()
	log.Append(1, waltz.Transaction{})
	fill(t, c, 0, slices.Repeat([]waltz.Transaction{{Data: bytes.Repeat([]byte("x"), 30_000)}}, 2*backlog))
	for tx, _ := feed.transaction(); tx.Partition == 0; tx, _ = feed.transaction() {
		require.Less(t, tx.ID, waltz.ID(3*backlog-1), "partition 1 waits for all of partition 0")
	}
}

// reader may read one partition.
type reader waltz.Partition

func (r reader) Allows(n policy.Need) bool { return n == policy.Read.In(waltz.Partition(r)) }

func (r reader) Require(needs ...policy.Need) error {
	for _, n := range needs {
		if !r.Allows(n) {
			return problem.New(http.StatusForbidden, "denied", "no role")
		}
	}
	return nil
}

// serveAs returns a gateway whose requests all come from one caller.
func serveAs(t *testing.T, c *waltz.Client, who caller.Caller) *api {
	h := gateway.New(c, gateway.Options{Timeout: patience, Probe: patience})
	return serveHandler(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(caller.NewContext(r.Context(), who)))
	}))
}

func TestFeedOfAllPartitionsRespectsRoles(t *testing.T) {
	log := waltztest.New(t, 3)
	for p := range waltz.Partition(3) {
		fill(t, log.Client(), p, make([]waltz.Transaction, 2))
	}
	all := serve(t, log.Client(), gateway.Options{}).stream("/v1/feed?partition=2&partition=1,2&after=2:0").next()
	require.JSONEq(t, `{"partitions":3,"high_water_marks":[null,1,0]}`, unstamped(all.data))

	a := serveAs(t, log.Client(), caller.Caller{Roles: reader(1)})
	require.JSONEq(t, `{"partitions":3,"high_water_marks":[null,-1,null],"stamps":["0","0","0"]}`, a.stream("/v1/feed?from=start").next().data)
	for _, query := range []string{"?partition=0,1", "?last_event_id=" + all.id} {
		require.Equal(t, http.StatusForbidden, a.open(http.MethodGet, "/v1/feed"+query, "").StatusCode, query)
	}
	a.refused(a.do(http.MethodGet, "/v1/feed?after=0:0", ""), 400, "invalid", "may not read")
	require.Equal(t, http.StatusForbidden, serveAs(t, log.Client(), caller.Caller{Roles: reader(7)}).open(http.MethodGet, "/v1/feed", "").StatusCode)
}

func TestOwnKindsCanBeLeftOut(t *testing.T) {
	log := waltztest.New(t, 1)
	c := log.Client()
	require.NoError(t, c.DeclareKinds(t.Context(), "waltz.capture.shop.commit", "waltzed"))
	for _, kind := range []string{"waltz.reaction", "waltz.capture.shop.commit", "waltzed"} {
		log.Append(0, waltz.Transaction{Header: txn.HeaderOf(kind)})
	}
	a := serve(t, c, gateway.Options{})
	for path, first := range map[string]waltz.ID{
		"/v1/feed?from=start": 2, "/v1/feed?from=start&internal=show": 0, "/v1/feed?from=start&kind=waltz.capture.shop.commit": 1,
		feedPath + "?from=0": 0, feedPath + "?from=0&internal=hide": 2,
	} {
		got, _ := a.stream(path).transaction()
		require.Equal(t, first, got.ID, path)
	}
	require.Contains(t, a.get(transactions+"?limit=1").body, `"transaction_id":0`)
	require.Contains(t, a.get(transactions+"?limit=1&internal=hide").body, `"transaction_id":2`)
}
