package forward

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// pipes leads to one owner. A test can hold up the requests on their way, and cut the link.
type pipes struct {
	program string
	serve   func(io.ReadWriter)
	passing chan struct{} // a write needs its token
	opens   chan struct{} // no link opens until it is closed
	cut     func() error
}

func (p *pipes) Handle(name string, serve func(io.ReadWriter)) func() {
	if p.serve == nil {
		p.program, p.serve = name, serve
	}
	return func() {}
}

type heldConn struct {
	net.Conn
	passing chan struct{}
}

func (c heldConn) Write(data []byte) (int, error) {
	c.passing <- struct{}{}
	<-c.passing
	return c.Conn.Write(data)
}

func (p *pipes) Open(ctx context.Context, _, name string, use func(io.ReadWriter) error) error {
	<-p.opens
	if name != p.program {
		return io.EOF
	}
	near, far := net.Pipe()
	p.cut = far.Close
	context.AfterFunc(ctx, func() { near.Close() })

	go p.serve(far)
	return use(heldConn{near, p.passing})
}

type pair struct {
	*pipes
	t         *testing.T
	caller    *Forwarder
	stopOwner func()
}

func connect(t *testing.T, program string, decide func(*Request, time.Time) Answer) pair {
	p := pair{t: t, pipes: &pipes{passing: make(chan struct{}, 1), opens: make(chan struct{})}}
	o := Options{Network: p.pipes, Program: "build 1", Decide: decide, Logger: slog.New(slog.DiscardHandler)}
	p.stopOwner = sync.OnceFunc(Start(t.Context(), o).Stop)
	o.Program = program
	p.caller = Start(t.Context(), o)
	t.Cleanup(p.stopOwner)
	t.Cleanup(p.caller.Stop)

	require.Equal(t, NotDone, <-p.call(Request{}), "no request waits for a link")
	close(p.opens)
	synctest.Wait()
	return p
}

func (p pair) call(r Request) <-chan Outcome {
	outcome := make(chan Outcome, 1)
	go func() {
		answer, _ := p.caller.Call(p.t.Context(), "owner", &r)
		outcome <- answer.Outcome
	}()
	synctest.Wait()
	return outcome
}

func commit(*Request, time.Time) Answer { return Answer{Outcome: Committed} }

func TestOnlySmallRequestsOfTheSameProgramTravel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		same, other := connect(t, "build 1", commit), connect(t, "build 2", commit)

		require.Equal(t, Committed, <-same.call(Request{}))
		require.Equal(t, NotDone, <-same.call(Request{Body: make([]byte, BytesMax+1)}))
		require.Equal(t, NotDone, <-other.call(Request{}))
	})
}

func TestTheFirstRequestTravelsOnAPreparedLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t, "build 1", commit)

		p.caller.Prepare("next owner")
		synctest.Wait()

		answer, _ := p.caller.Call(t.Context(), "next owner", &Request{})
		require.Equal(t, Committed, answer.Outcome)
	})
}

func TestAnOrderlyStopLeavesNoOutcomeUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		finish := make(chan Answer)
		p := connect(t, "build 1", func(*Request, time.Time) Answer { return <-finish })
		running := p.call(Request{})
		p.passing <- struct{}{}
		underWay := p.call(Request{})

		go p.stopOwner()
		synctest.Wait()
		finish <- Answer{Outcome: Committed}

		require.Equal(t, Committed, <-running)
		require.Equal(t, NotDone, <-underWay)
		<-p.passing
		synctest.Wait()
	})
}

func TestACutLinkLeavesTheOutcomeUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		finish := make(chan Answer)
		defer close(finish)
		p := connect(t, "build 1", func(*Request, time.Time) Answer { return <-finish })
		running := p.call(Request{})

		require.NoError(t, p.cut())

		require.Equal(t, Unknown, <-running)
		require.Equal(t, NotDone, <-p.call(Request{}))
	})
}

func TestADelayedRequestHasNoTimeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := make(chan time.Duration, 1)
		p := connect(t, "build 1", func(_ *Request, deadline time.Time) Answer {
			left <- time.Until(deadline)
			return Answer{}
		})
		p.passing <- struct{}{}

		require.Equal(t, Unknown, <-p.call(Request{Key: "a"}))
		require.Equal(t, NotDone, <-p.call(Request{Key: "b"}), "a stalled link takes no more")
		<-p.passing
		require.Zero(t, <-left)

		synctest.Wait()
		<-p.call(Request{Key: "c"})
		require.Equal(t, window, <-left)
	})
}

func TestContentionFollowsTheShareOfConflicts(t *testing.T) {
	var c Contention
	for _, step := range []struct {
		every int
		high  bool
	}{{100, false}, {4, true}, {100, false}} {
		for i := range 1000 {
			c.Note(i%step.every == 0)
		}
		require.Equal(t, step.high, c.High(), "one conflict in %d requests", step.every)
	}
}

func TestAnHTTPRequestTravelsWholeOrNotAtAll(t *testing.T) {
	r := httptest.NewRequest("POST", "/shops/a%2Fb/x/y?dry=1", nil)
	mux := http.NewServeMux()
	mux.Handle("POST /shops/{shop}/{rest...}", http.NotFoundHandler())
	mux.ServeHTTP(httptest.NewRecorder(), r)

	copied := CopyHTTP(r).Restore()
	require.Equal(t, []string{"a/b", "x/y", "1"}, []string{copied.PathValue("shop"), copied.PathValue("rest"), copied.FormValue("dry")})

	r.SetPathValue("tenant", "set by middleware")
	require.Nil(t, CopyHTTP(r))
}

func TestTheOwnerLearnsThatACallerHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error, 1)
		p := connect(t, "build 1", func(r *Request, _ time.Time) Answer {
			time.Sleep(time.Second)
			ended <- r.Context().Err()
			return Answer{}
		})
		ctx, leave := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, leave)

		answer, _ := p.caller.Call(ctx, "owner", &Request{})

		require.Equal(t, Unknown, answer.Outcome)
		require.ErrorIs(t, <-ended, context.Canceled)
	})
}
