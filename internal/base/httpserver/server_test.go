package httpserver_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/httpserver"
)

func TestBodiesThatWaitDoNotStallTheirConnection(t *testing.T) {
	arrived := make(chan struct{})
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			arrived <- struct{}{}
			<-r.Context().Done()
			return
		}
		io.Copy(io.Discard, r.Body)
	}))
	server.Config = &httpserver.New(server.Config.Handler, slog.Default()).Server
	server.Start()
	defer server.Close()

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	post := func(path string) error {
		request, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+path, bytes.NewReader(make([]byte, 2<<20)))
		answer, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		return answer.Body.Close()
	}

	require.NoError(t, post("/"))
	for range 60 {
		waiting.Go(func() { post("/wait") })
		<-arrived
	}

	require.NoError(t, post("/"))
}

// Package http may replace a value beyond its documented range with a much lower default.
func TestTheWindowsAreWithinTheRangeOfPackageHTTP(t *testing.T) {
	server := httpserver.New(nil, slog.Default())

	require.Less(t, server.HTTP2.MaxReceiveBufferPerConnection, 4<<20)
	require.Less(t, server.HTTP2.MaxReceiveBufferPerStream, 4<<20)
}
