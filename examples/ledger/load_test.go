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
	err := run(t.Context(), []string{
		"load", "--url", instances[0].URL + "," + instances[1].URL, "--connections", "8", "--accounts", "20",
		"--duration", "500ms", "--warmup", "0s", "--output", "json",
	}, &stdout, &stderr)
	<-killed
	require.ErrorContains(t, err, "got no answer, and were sent to another instance")
	r := object(t, stdout.String())
	require.NotZero(t, r["failures"])
	require.Positive(t, r["transfers"])
	require.Equal(t, 1, exitCode(err, &stderr))
}

// Without HTTP, the load makes the transfers itself, and waits until the tables have them.
func TestLoadWithoutHTTP(t *testing.T) {
	t.Parallel()
	var stdout, stderr bytes.Buffer
	dir := t.TempDir()
	load := []string{"load", "--log", "file://" + dir + "/log", "--db", "sqlite://" + dir + "/view.db", "--connections", "8", "--accounts", "20", "--duration", "300ms", "--warmup", "0s", "--output", "json"}
	require.NoError(t, run(t.Context(), load, &stdout, &stderr), stderr.String())
	r := object(t, stdout.String())
	require.Positive(t, r["transfers"])
	require.Positive(t, r["behind_seconds"])

	err := run(t.Context(), append(load, "--url", "http://127.0.0.1:1"), &stdout, &stderr)
	require.ErrorContains(t, err, "needs --url, or both --log and --db")
}
