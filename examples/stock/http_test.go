package main

import (
	"encoding/json"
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

func send(t *testing.T, h http.Handler, method, path, key, body string) (status int, answer map[string]any) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &answer), w.Body.String())
	return w.Code, answer
}

func TestHTTP(t *testing.T) {
	s := start(t, waltztest.New(t, 1), newDatabase(t), applier.Options{}, handlers()...)
	h := routes(s.Stock, s.view)

	status, answer := send(t, h, "POST", "/deliveries", "d-1", `{"item":17,"quantity":10}`)
	require.Equal(t, http.StatusOK, status, answer)
	status, answer = send(t, h, "POST", "/orders", "o-1", `{"item":17,"quantity":3,"customer":"c17"}`)
	require.Equal(t, http.StatusOK, status, answer)
	id := answer["id"]
	status, answer = send(t, h, "POST", "/orders", "o-1", `{"item":17,"quantity":3,"customer":"c17"}`)
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, map[string]any{"id": id, "already_done": true}, answer)
	status, answer = send(t, h, "GET", fmt.Sprintf("/items/17?at_least=%v", id), "", "")
	require.Equal(t, http.StatusOK, status)
	require.EqualValues(t, 7, answer["quantity"])
	status, answer = send(t, h, "POST", "/orders", "o-2", `{"item":17,"quantity":8,"customer":"c18"}`)
	require.Equal(t, http.StatusConflict, status)
	require.Equal(t, map[string]any{"error": "not enough in stock"}, answer)
}

// A declined order does not use up its key. If the same request arrives again when there
// are goods, it succeeds, although the caller was told that there were not enough.
func TestDeclinedOrderArrivesAgain(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	order := func() (int, map[string]any) {
		return send(t, routes(s.Stock, s.view), "POST", "/orders", "o-1", `{"item":17,"quantity":3,"customer":"c17"}`)
	}
	status, _ := order()
	require.Equal(t, http.StatusConflict, status)
	require.Empty(t, log.All(0))
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)

	status, bought := order()
	require.Equal(t, http.StatusOK, status)
	require.NotContains(t, bought, "already_done")
	status, again := order() // now the key is used
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, map[string]any{"id": bought["id"], "already_done": true}, again)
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
			_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 1})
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
	_, err := start(t, log, newDatabase(t), applier.Options{}, handlers()...).Receive(t.Context(), "", Delivery{Item: 17, Quantity: 1})
	require.NoError(t, err)
	log.SuspendFeed()
	s = start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	a = &serve.Readiness{Log: s.log, View: s.view}
	require.Eventually(t, func() bool { return s.view.Status()[0].State == applier.StateApplying }, 10*time.Second, time.Millisecond)
	require.False(t, ready())
	log.ResumeFeed()
	require.Eventually(t, ready, 10*time.Second, 10*time.Millisecond)
}

func TestAnotherOrderWithAUsedKeyIsRefused(t *testing.T) {
	s := start(t, waltztest.New(t, 1), newDatabase(t), applier.Options{}, handlers()...)
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	order := func(customer string) int {
		status, _ := send(t, routes(s.Stock, s.view), "POST", "/orders", "o-1", `{"item":17,"quantity":1,"customer":"`+customer+`"}`)
		return status
	}

	require.Equal(t, http.StatusOK, order("c17"))
	require.Equal(t, http.StatusOK, order("c17"))
	require.Equal(t, http.StatusUnprocessableEntity, order("c18"))
}

func TestARequestThatMakesNoSenseIsNotCommitted(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)

	for _, bad := range []struct{ path, key, body string }{
		{"/orders", "\xff", `{"item":17,"quantity":1,"customer":"c17"}`},
		{"/deliveries", "", `{"item":17,"quantity":9223372036854775807}`},
	} {
		r := httptest.NewRequestWithContext(t.Context(), "POST", bad.path, strings.NewReader(bad.body))
		r.Header.Set("Idempotency-Key", bad.key)
		w := httptest.NewRecorder()
		routes(s.Stock, s.view).ServeHTTP(w, r)
		require.Equal(t, http.StatusBadRequest, w.Code, bad.body)
	}
	require.Len(t, log.All(0), 1)
}
