package app

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestAStartWithoutItsLogSaysSoAndStopsAtOnce(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	metrics := dbtest.FreeAddress(t)

	in := launch(t, "--dir", t.TempDir(), "--log", "waltz://"+silent.Addr().String(), "--metrics-listen", metrics, "--stop-delay", "1h")

	awaitAnswer(t, in.url+"/readyz", "^503.*waiting for the log")
	awaitAnswer(t, "http://"+metrics+"/readyz", "^503.*waiting for the log")
	in.stop(syscall.SIGTERM)
}

func TestARequestDuringTheStartWaitsAndIsServed(t *testing.T) {
	t.Parallel()
	address, dir := dbtest.FreeAddress(t), t.TempDir()
	held, release := context.WithCancel(t.Context())
	defer release()
	p := notes(nil, strings.Clone)
	p.stderr = t.Output()
	routes := p.routes
	p.routes = func(s *service.Service, mux *http.ServeMux) {
		<-held.Done()
		routes(s, mux)
	}
	t.Cleanup(parallel.Start(t.Context(), func(ctx context.Context) { p.main(ctx, []string{"notes", "dev", "--dir", dir, "--listen", address}) }))
	awaitAnswer(t, "http://"+address+"/readyz", "^503")

	answer := make(chan string, 1)
	go func() { answer <- call("POST", "http://"+address+"/notes", `{"ID":1}`) }()
	awaitAnswer(t, "http://"+address+"/readyz", "^503.*checking the tables")
	release()

	require.Contains(t, <-answer, "200 OK")
}

func TestAStalledBodyTimesOutInAnyHandler(t *testing.T) {
	t.Parallel()
	p := notes(nil, strings.Clone)
	p.options.RequestMax = time.Second
	p.routes = func(_ *service.Service, mux *http.ServeMux) {
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			_, err := io.ReadAll(r.Body)
			fmt.Fprint(w, err)
		})
	}
	url, _, _ := serving(t, p, "dev", "--dir", t.TempDir())
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	require.NoError(t, err)
	defer conn.Close()

	conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 20\r\n\r\n{")
	answer, _ := io.ReadAll(conn)

	require.Contains(t, string(answer), "timeout")
}
