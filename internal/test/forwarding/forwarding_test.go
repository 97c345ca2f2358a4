package forwarding

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/tracing"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

type (
	request struct{ Note string }
	drawn   struct {
		Number int64
		Note   string
	}
	receipt   struct{ Text string }
	tenantKey struct{}
)

var (
	counters = service.NewTable[string, drawn]("counters")
	onDrawn  = service.Apply("drawn", func(w *service.Writes, d drawn) { counters.Put(w, "tickets", d) }, counters)
)

// instance draws numbers from one counter.
type instance struct {
	*service.Service
	mux     http.ServeMux
	command func(note string) (drawn, error)
	name    string
	stalled chan struct{} // the note "stall" waits for it at the owner, and is declined elsewhere
	stop    func()
}

func (in *instance) draw(d *service.Decision, r request) (drawn, error) {
	if r.Note == "stall" && d.Caller() != in.name {
		<-in.stalled
	} else if r.Note == "stall" || r.Note == "decline" {
		return drawn{}, service.Decline(errors.New("closed"))
	}

	last, _, err := counters.Find(d, "tickets")
	return drawn{last.Number + 1, r.Note}, err
}

func (in *instance) routes(ctx context.Context) {
	s := in.Service
	in.mux.Handle("POST /handle", service.Handle(s, func(d *service.Decision, r request) error {
		next, err := in.draw(d, r)
		if err != nil {
			return err
		}
		return d.Put(next)
	}))
	in.mux.Handle("POST /respond/{desk}", service.Respond(s, func(d *service.Decision, _ request) (drawn, error) {
		return in.draw(d, request{d.Request().PathValue("desk") + d.Request().Header.Get("Language") + d.Caller()})
	}))
	in.mux.Handle("POST /receipt", service.Respond(s, func(d *service.Decision, r request) (receipt, error) {
		next, err := service.PutOnce(d, in.draw, r)
		return receipt{"for " + next.Note}, err
	}))
	in.mux.Handle("POST /tenant", service.Respond(s, func(d *service.Decision, r request) (drawn, error) {
		switch r.Note {
		case "of the request":
			r.Note, _ = d.Request().Context().Value(tenantKey{}).(string)
		case "in a goroutine":
			ctx := d.Context()
			var reading sync.WaitGroup
			reading.Go(func() { r.Note = ctx.Value(tenantKey{}).(string) })
			reading.Wait()
		default:
			r.Note = d.Request().Method
		}
		return in.draw(d, r)
	}))

	command := service.Command(s, "draw", in.draw)
	in.command = func(note string) (drawn, error) {
		answer, _, err := command(service.WithCaller(ctx, in.name), rand.Text(), request{note})
		return answer, err
	}
}

// post returns the status and the body.
func (in *instance) post(path, key, note string) string {
	ctx := context.WithValue(service.WithCaller(context.Background(), in.name), tenantKey{}, "acme")
	r := httptest.NewRequestWithContext(ctx, "POST", path, strings.NewReader(`{"Note":"`+note+`"}`))
	r.Header.Set("Idempotency-Key", key)
	r.Header.Set("Language", "-de-")

	w := httptest.NewRecorder()
	in.mux.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func start(t *testing.T, name, address string) *instance {
	s, err := service.Open(t.Context(), service.Options{
		Name: "tickets", Log: address + "&listen=auto", Schemes: []waltz.Scheme{pglog.Scheme}, Database: postgres.At(address),
		ForwardRequests: true, Tracer: tracing.New(sdktrace.NewTracerProvider()), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}, onDrawn)
	require.NoError(t, err)
	in := &instance{Service: s, name: name, stalled: make(chan struct{})}
	in.routes(t.Context())

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	in.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(in.stop)

	require.Regexp(t, "^200", in.post("/handle", "", ""))
	return in
}

type pair struct {
	owner, other *instance
	calls        int64 // that have drawn a number
}

func startPair(t *testing.T) *pair {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	return &pair{owner: start(t, "ann", address), other: start(t, "bob", address), calls: 2}
}

// crowd calls both instances at once, until some more requests were forwarded.
func (p *pair) crowd(t *testing.T, by int64, call func(*instance)) {
	overdue, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	for goal := p.forwarded() + by; p.forwarded() < goal && !t.Failed(); {
		require.NoError(t, overdue.Err())

		var all sync.WaitGroup
		for range 8 {
			all.Go(func() { call(p.owner) })
			all.Go(func() { call(p.other) })
			p.calls += 2
		}
		all.Wait()
	}

	if p.owner.Stats().Forwarded > p.other.Stats().Forwarded { // the partition has moved to the second instance
		p.owner, p.other = p.other, p.owner
	}
}

func (p *pair) forwarded() int64 { return int64(p.other.Stats().Forwarded + p.owner.Stats().Forwarded) }

func (p *pair) crowdHandle(t *testing.T) {
	p.crowd(t, 32, func(in *instance) {
		assert.Regexp(t, `^200 {"partition":0,"id":\d+`, in.post("/handle", rand.Text(), ""))
	})
}

func (p *pair) checkCounter(t *testing.T) {
	last, err := counters.Get(t.Context(), p.other.Service, "tickets")
	require.NoError(t, err)
	require.Equal(t, p.calls, last.Number)
}

func TestEachKindOfRequestTravels(t *testing.T) {
	p := startPair(t)

	p.crowdHandle(t)
	require.Regexp(t, `^409 {"error":"closed"}`, p.other.post("/handle", "", "decline"))

	p.crowd(t, 16, func(in *instance) {
		key := rand.Text()
		first := in.post("/respond/7", key, "")
		assert.Contains(t, first, `"Note":"7-de-`+in.name)
		assert.Equal(t, first, in.post("/respond/7", key, ""))
		assert.Regexp(t, "^422", in.post("/respond/8", key, ""))
	})
	p.crowd(t, 16, func(in *instance) { assert.Contains(t, in.post("/receipt", "", "tea"), `200 {"Text":"for tea"}`) })
	p.crowd(t, 16, func(in *instance) {
		answer, err := in.command("tea")
		assert.NoError(t, err)
		assert.Equal(t, "tea", answer.Note)
	})

	p.checkCounter(t)
	for c, err := range p.other.Log().Read(t.Context(), 0, 0, 1<<40) {
		require.NoError(t, err)
		_, traced := c.TraceContext()
		require.Equal(t, strings.Contains(string(c.Data), "Note"), traced, c.ID)
	}
}

func TestADecisionThatNeedsItsContextStays(t *testing.T) {
	for _, how := range []string{"of the request", "in a goroutine"} {
		t.Run(how, func(t *testing.T) {
			p := startPair(t)
			p.crowd(t, 32, func(in *instance) { assert.Contains(t, in.post("/tenant", rand.Text(), ""), `"Note":"POST"`) })

			require.Contains(t, p.other.post("/tenant", "", how), `"Note":"acme"`)

			p.calls++
			p.checkCounter(t)
		})
	}
}

func TestForwardingEndsWithTheConflicts(t *testing.T) {
	p := startPair(t)
	p.crowdHandle(t)
	before := p.forwarded()

	for range 200 {
		require.Regexp(t, "^200", p.other.post("/handle", "", ""))
		p.calls++
		_, err := counters.Get(t.Context(), p.owner.Service, "tickets")
		require.NoError(t, err)
	}

	require.Less(t, p.forwarded()-before, int64(200))
	p.checkCounter(t)
}

func TestNobodyIsDeclinedWhileTheOwnerMayCommit(t *testing.T) {
	p := startPair(t)
	p.crowdHandle(t)

	assert.Regexp(t, "^503 .*not known", p.other.post("/handle", "k", "stall"))
	assert.Regexp(t, "^409", p.other.post("/handle", "k", "stall"))
	close(p.owner.stalled)
	p.owner.stop() // it finishes the stalled decision

	p.checkCounter(t)
}
