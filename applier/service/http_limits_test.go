package service_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

// hurried starts a bank whose requests have little time.
func hurried(t *testing.T) *service.Service {
	return onSQLite(t, 1).with(func(o *service.Options) { o.RequestMax = 50 * time.Millisecond }).start(bank...).Service
}

// postPartly sends the beginning of a body of 20 bytes to a new server.
func postPartly(t *testing.T, handler http.Handler, part string) (net.Conn, *http.Server) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })

	require.NoError(t, conn.SetDeadline(time.Now().Add(30*time.Second)))
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 20\r\n\r\n", part)
	return conn, server.Config
}

func answerOn(t *testing.T, conn net.Conn) (string, error) {
	t.Helper()
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)

	body, err := io.ReadAll(answer.Body)
	return fmt.Sprint(answer.StatusCode, " ", string(body)), err
}

// outlastLimit returns when two further requests have run out of time.
func outlastLimit(s *service.Service) {
	for range 2 {
		send(s.Limit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })), "GET /", "")
	}
}

const wholeBody = `{"Wallet":"1234567"}`

func TestAStalledBodyTimesOut(t *testing.T) {
	t.Parallel()
	s := hurried(t)
	handle := service.Handle(s, func(d *service.Decision, f funded) error { return d.Put(f) })
	respond := service.Respond(s, func(_ *service.Decision, f funded) (funded, error) { return f, nil })

	for _, c := range []struct {
		handler    http.Handler
		part, want string
	}{
		{handle, `{"Wallet":`, `503 {"error":"nothing was done`},
		{respond, `{}`, `503 {"error":"nothing was done`},
		{s.Limit(handle), ``, `503 {"error":"nothing was done`},
	} {
		conn, _ := postPartly(t, c.handler, c.part)
		answer, err := answerOn(t, conn)

		require.NoError(t, err)
		require.Contains(t, answer, c.want)
	}
}

func TestABodyThatMiddlewareHasReadLeavesItsConnectionUsable(t *testing.T) {
	t.Parallel()
	s := hurried(t)
	slow := s.Limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { outlastLimit(s) }))

	conn, _ := postPartly(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = http.MaxBytesReader(w, io.NopCloser(strings.NewReader(string(body))), 100)
		slow.ServeHTTP(w, r)
		fmt.Fprint(w, r.Context().Err())
	}), wholeBody)
	answer, _ := answerOn(t, conn)

	require.Equal(t, "200 <nil>", answer)
}

func TestAPanicInADecisionGives500(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int{1, 2} {
		r := onSQLite(t, partitions).start(bank...)
		for _, handler := range []http.Handler{
			service.Handle(r.Service, func(*service.Decision, funded) error { panic("private") }),
			service.Respond(r.Service, func(*service.Decision, funded) (funded, error) { panic("private") }),
			r.Limit(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				res, err := r.Decide(request.Context(), "", func(*service.Decision) error { panic("private") })
				r.Answer(w, res, err)
			})),
		} {
			conn, _ := postPartly(t, handler, wholeBody)
			answer, err := answerOn(t, conn)

			require.NoError(t, err)
			require.Regexp(t, "^500", answer)
			require.NotContains(t, answer, "private")
		}

		require.Regexp(t, "panic=private.*http_limits_test.go", r.logged())
		require.EqualValues(t, 3, r.Stats().Decisions[service.CodeInternal])
		require.Panics(t, func() { _ = r.do(func(*service.Decision) error { panic("without HTTP") }) })
		r.put(funded{"a", 1})
	}
}

func TestAPanicBreaksAnAnswerThatHasBegun(t *testing.T) {
	t.Parallel()
	half := hurried(t).Limit(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "half")
		panic("the rest")
	}))

	conn, _ := postPartly(t, half, wholeBody)
	answer, _ := io.ReadAll(conn)

	require.Empty(t, string(answer))
}

func TestAStreamEndsOnlyWithItsCallerOrItsServer(t *testing.T) {
	t.Parallel()
	s := hurried(t)
	for _, end := range []func(net.Conn, *http.Server) error{
		func(conn net.Conn, _ *http.Server) error { return conn.Close() },
		func(_ net.Conn, server *http.Server) error { return server.Shutdown(t.Context()) },
	} {
		steps := make(chan error, 3)
		conn, server := postPartly(t, s.Limit(s.Limit(service.Stream(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			outlastLimit(s)
			steps <- r.Context().Err()
			_, err := io.ReadAll(r.Body)
			steps <- err
			<-r.Context().Done()
			steps <- r.Context().Err()
		})))), "")

		require.NoError(t, <-steps, "the context outlasts the limit")
		fmt.Fprint(conn, wholeBody)
		require.NoError(t, <-steps, "the body may come late")
		require.NoError(t, end(conn, server))
		require.ErrorIs(t, <-steps, context.Canceled)

		answer, _ := io.ReadAll(conn)
		require.Empty(t, string(answer), "a stream that was cut must not look complete")
	}
}

func TestAStreamExemptsTheBodyOfHandle(t *testing.T) {
	t.Parallel()
	s := hurried(t)
	handle := service.Handle(s, func(d *service.Decision, f funded) error { return d.Put(f) })

	conn, _ := postPartly(t, s.Limit(service.Stream(handle)), "")
	outlastLimit(s)
	fmt.Fprint(conn, `{"Amount":"1234567"}`)
	answer, err := answerOn(t, conn)

	require.NoError(t, err)
	require.Regexp(t, "^400", answer, "the late body is parsed")
}

func TestAShutdownEndsAStalledUpload(t *testing.T) {
	t.Parallel()
	reading := make(chan struct{})
	_, server := postPartly(t, service.Stream(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(reading)
		io.Copy(io.Discard, r.Body)
	})), "{")
	<-reading
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()

	require.NoError(t, server.Shutdown(ctx))
}
