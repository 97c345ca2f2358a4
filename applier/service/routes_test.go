package service_test

import (
	"context"
	"expvar"
	"fmt"
	"net/http"
	"net/http/httptest"
	_ "net/http/pprof" // a program that asks for profiles
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func statusOfGet(handler http.Handler, path string) int {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.RemoteAddr = "127.0.0.1:1" // the trace pages answer only local callers
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w.Code
}

func TestOnlyRoutesThatTheProgramAskedForAreServed(t *testing.T) {
	o := options(waltztest.New(t, 1), file(t), createItems)
	o.StopDelay = -1
	s, err := service.Open(t.Context(), o, nothing[order]("ordered"))
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	address := fmt.Sprint("127.0.0.1:", dbtest.FreePort(t))
	ended := make(chan error)
	go func() { ended <- s.Serve(ctx, address, nil) }()
	var status int
	poll.Eventually(t, func() bool {
		answer, err := http.Get("http://" + address + "/debug/vars")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		status = answer.StatusCode
		return true
	}, time.Minute, time.Millisecond)
	assert.Equal(t, http.StatusNotFound, status)
	http.DefaultClient.CloseIdleConnections()
	stop()
	require.NoError(t, <-ended)

	outer := http.NewServeMux()
	outer.Handle("/", http.DefaultServeMux)
	for name, handler := range map[string]http.Handler{
		"DefaultHandler":  service.DefaultHandler(),
		"the default mux": s.Limit(http.DefaultServeMux),
		"inside a mux":    s.Limit(outer),
	} {
		for _, path := range []string{"/debug/vars", "/debug/%76ars", "/debug/requests", "/debug/events"} {
			assert.Equal(t, http.StatusNotFound, statusOfGet(handler, path), "%s: %s", name, path)
		}
		assert.Equal(t, http.StatusOK, statusOfGet(handler, "/debug/pprof/"), name)
	}

	outer.Handle("GET /debug/vars", expvar.Handler())
	require.Equal(t, http.StatusOK, statusOfGet(s.Limit(outer), "/debug/vars"))
	require.Equal(t, http.StatusOK, statusOfGet(http.DefaultServeMux, "/debug/vars"), "the default mux is unchanged")
}
