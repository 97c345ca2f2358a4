package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// If an instance dies, the load goes on at the other one, and the result counts the failures.
func TestLoadGoesOnWithoutAnInstance(t *testing.T) {
	t.Parallel()
	var instances [2]*httptest.Server
	warm := make(chan struct{})
	warmedUp := sync.OnceFunc(func() { close(warm) })
	killed := make(chan struct{})
	for i := range instances {
		instances[i] = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// The second instance dies during its first transfer, and no transfer is answered before that.
			if r.Method == http.MethodPost {
				if i == 1 {
					warmedUp()
				}
				<-killed
			}
			w.WriteHeader(http.StatusCreated)
		}))
	}
	defer instances[0].Close()
	defer instances[1].Close()
	go func() {
		defer close(killed)
		<-warm
		_ = instances[1].Listener.Close()
		instances[1].CloseClientConnections()
	}()
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), []string{
		"load", "--url", instances[0].URL + "," + instances[1].URL, "--connections", "8", "--accounts", "20",
		"--duration", "500ms", "--warmup", "0s", "--output", "json",
	}, &stdout, &stderr)
	<-killed
	require.Equal(t, 1, code)
	require.Contains(t, stderr.String(), "got no answer, and were sent to another instance")
	require.Regexp(t, `"failures":[1-9].*"transfers":[1-9]`, stdout.String())
}
