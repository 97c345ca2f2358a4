package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// post sends a request of the type R, and returns the answer's status and body.
func (i *instance) post[R decider](t *testing.T, key, body string) string {
	r := httptest.NewRequestWithContext(t.Context(), "POST", "/", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	w := httptest.NewRecorder()
	handle[R](i.runner, serve.Answers{}).ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String()))
}

func TestAKeyBelongsToOneRequest(t *testing.T) {
	s := start(t, waltztest.New(t, 1), newDatabase(t), applier.Options{}, handlers()...)
	const three = `{"Item":17,"Quantity":3}`

	require.Equal(t, `200 {"id":0,"repeat":false}`, s.post[Delivery](t, "d-1", three))
	require.Equal(t, `200 {"id":0,"repeat":true}`, s.post[Delivery](t, "d-1", three))
	require.Regexp(t, `^422 `, s.post[Delivery](t, "d-1", `{"Item":17,"Quantity":4}`))
	require.Regexp(t, `^422 `, s.post[Order](t, "d-1", three))
}

// A declined order does not use up its key. If the same request arrives again when there
// are goods, it succeeds, although the caller was told that there were not enough.
func TestDeclinedOrderArrivesAgain(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	order := func() string { return s.post[Order](t, "o-1", `{"Item":17,"Quantity":3}`) }
	require.Equal(t, `409 {"error":"not enough in stock"}`, order())
	require.Empty(t, log.All(0))
	_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)

	require.Equal(t, `200 {"id":1,"repeat":false}`, order())
	require.Equal(t, `200 {"id":1,"repeat":true}`, order())
	require.Len(t, log.All(0), 2)
}

// An instance is not ready while its view is rebuilt. It would report items as sold out
// that are in stock.
func TestNotReadyWhileTheViewIsRebuilt(t *testing.T) {
	log := waltztest.New(t, 1)
	log.SuspendFeed()
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	a := &serve.Readiness{Log: s.log, View: s.view}
	var text string
	ready := func() bool {
		w := httptest.NewRecorder()
		a.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/readyz", nil))
		text = w.Body.String()
		return w.Code == http.StatusOK
	}
	require.Eventually(t, ready, 10*time.Second, 10*time.Millisecond)
	var sent errgroup.Group
	sent.SetLimit(100)
	for range 1001 {
		sent.Go(func() error {
			_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 1})
			return err
		})
	}
	require.NoError(t, sent.Wait())
	require.False(t, ready())
	require.Contains(t, text, "behind the log")
	log.ResumeFeed()
	require.Eventually(t, ready, 10*time.Second, 10*time.Millisecond)

	// A new view must have everything, however short the log is.
	log = waltztest.New(t, 1)
	_, err := start(t, log, newDatabase(t), applier.Options{}, handlers()...).run(t.Context(), Delivery{Item: 17, Quantity: 1})
	require.NoError(t, err)
	log.SuspendFeed()
	s = start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	a = &serve.Readiness{Log: s.log, View: s.view}
	require.Eventually(t, func() bool { return s.view.Status()[0].State == applier.StateApplying }, 10*time.Second, time.Millisecond)
	require.False(t, ready())
	log.ResumeFeed()
	require.Eventually(t, ready, 10*time.Second, 10*time.Millisecond)
}

func TestARequestThatMakesNoSenseIsNotCommitted(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)

	for _, bad := range []struct{ key, body string }{
		{"\xff", `{"Item":17,"Quantity":1}`},
		{"", `{"Item":17,"Quantity":-1}`},
		{"", `{"Item":17,"Quantity":9223372036854775807}`},
		{"", `{"Article":17,"Quantity":1}`},
	} {
		require.Regexp(t, `^400 `, s.post[Delivery](t, bad.key, bad.body), bad.body)
	}
	require.Empty(t, log.All(0))
}
