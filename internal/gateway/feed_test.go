package gateway_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestFeedResumesWithoutAGap(t *testing.T) {
	log := waltztest.New(t, 1)
	o := gateway.Options{Heartbeat: patience}
	gateways := []*api{serve(t, log.Client(), o), serve(t, log.Client(), o)}
	a := gateways[0]
	feed := a.follow("")
	last := feed.next()
	require.Equal(t, event{"mark", "-1-0", `{"partition":0,"high_water_mark":-1}`}, last)
	for i := range 6 {
		require.NoError(t, feed.Close())
		log.Append(0, waltz.Transaction{Header: waltz.Header(i % 2), Data: fmt.Appendf(nil, "[\n\n%d]", i)})
		feed = gateways[i%2].follow("?from=0", "Last-Event-ID", last.id)
		require.Equal(t, last.id, feed.next().id)
		last = feed.next()
		require.Contains(t, last.data, fmt.Sprintf(`"data":[%d]`, i))
	}
	stamp := log.All(0)[0].Stamp
	id := func(n int) string { return fmt.Sprint(n, "-", stamp) }
	require.Equal(t, id(5), last.id)
	require.Equal(t, id(5), a.follow("").next().id, "by default, a feed begins at the end")
	require.Equal(t, id(2), a.follow("", "Last-Event-ID", "2").next().id)

	for _, form := range []string{"json", "none"} {
		var got []string
		feed = a.follow(fmt.Sprintf("?from=1&stamp=%d&kind=0&data=%s", stamp, form))
		for e := feed.next(); e.id != id(5); e = feed.next() { // a mark passes what is filtered out
			if e.name == "" {
				got = append(got, e.id)
			}
		}
		require.Equal(t, []string{id(2), id(4)}, got)
	}

	a.refused(a.do(http.MethodGet, feedPath, "", "Last-Event-ID", fmt.Sprint("3-", stamp+1)), 409, "diverged", "stamp")
	a.refused(a.do(http.MethodGet, fmt.Sprint(feedPath, "?from=3&stamp=", stamp+1), ""), 409, "diverged", "stamp")
	a.refused(a.do(http.MethodGet, feedPath, "", "Last-Event-ID", id(6)), 409, "diverged", "high-water mark is 5")
	a.refused(a.do(http.MethodGet, feedPath, "", "Last-Event-ID", "-2"), 400, "invalid", "ID-STAMP")
	a.refused(a.do(http.MethodGet, feedPath+"?stamp=1", ""), 400, "invalid", "needs from")
	require.Equal(t, "text/event-stream", a.open(http.MethodHead, feedPath, "").Header.Get("Content-Type"))
}

func TestFeedHasAHeartbeat(t *testing.T) {
	feed := serve(t, waltztest.New(t, 1).Client(), gateway.Options{Heartbeat: time.Millisecond}).follow("")
	for range 3 {
		require.Equal(t, "mark", feed.next().name)
	}
}

func TestFeedsEnd(t *testing.T) {
	log := waltztest.New(t, 1)
	ends := func(a *api, end func()) string {
		feed := a.follow("")
		feed.next()
		end()
		e := feed.next()
		require.Zero(t, feed.next())
		require.NoError(t, feed.lines.Err())
		return e.data
	}
	stop := make(chan struct{})
	require.Empty(t, ends(serve(t, log.Client(), gateway.Options{Stop: stop, Heartbeat: patience}), func() { close(stop) }))

	c := log.Client()
	require.Contains(t, ends(serve(t, c, gateway.Options{Heartbeat: patience}), func() { c.Close() }), `"code":"unavailable"`)

	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	h := gateway.New(log.Client(), gateway.Options{Timeout: patience, Heartbeat: patience})
	guarded := serveHandler(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(w, r.WithContext(ctx)) }))
	require.Contains(t, ends(guarded, func() { cancel(problem.New(403, "denied", "no role")) }), `"code":"denied"`)
}

// A reader that stops is cut off, and then its place is free.
func TestSlowReaderLosesItsPlace(t *testing.T) {
	log := waltztest.New(t, 1)
	c := log.Client()
	a := serve(t, c, gateway.Options{FeedsMax: 1, TransferTimeout: 2 * time.Second})
	a.follow("?data=text")
	second := a.do(http.MethodGet, feedPath, "")
	a.refused(second, 503, "busy", "1 feeds")
	require.Equal(t, "1", second.header.Get("Retry-After"))
	// In JSON, a zero takes six bytes. All together are more than the buffers of a connection hold.
	fill(t, c, 0, slices.Repeat([]waltz.Transaction{{Data: bytes.Repeat([]byte{0}, 1<<20)}}, 8))
	require.Eventually(t, func() bool {
		response, err := a.Client().Head(a.URL + feedPath)
		return err == nil && response.StatusCode == http.StatusOK
	}, patience, 50*time.Millisecond)
}
