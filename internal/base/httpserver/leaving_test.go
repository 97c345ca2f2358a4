package httpserver_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/httpserver"
)

func TestACallerWhoLeavesIsNoticedOverUnencryptedHTTP2(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	noticed := make(chan int, 1)
	server := httptest.NewUnstartedServer(nil)
	server.Config = &httpserver.New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		leave()
		<-r.Context().Done()
		noticed <- r.ProtoMajor
	}), slog.New(slog.DiscardHandler)).Server
	server.Start()
	defer server.Close()

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL, nil)
	require.NoError(t, err)

	_, err = transport.RoundTrip(request)

	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, 2, <-noticed)
}
