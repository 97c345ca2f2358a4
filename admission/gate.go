package admission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/membudget"
)

// Refusals. They say nothing about an earlier attempt of the same request.
var (
	// ErrOverloaded is in every refusal. Answer it with the status 503 and the header Retry-After.
	ErrOverloaded = errors.New("the server is overloaded")
	// ErrMemory is the refusal of a request that does not fit the memory budget.
	ErrMemory = fmt.Errorf("%w: waiting requests have used up their memory", ErrOverloaded)
)

// RequestBytes is about the memory of a small HTTP request that waits, with its connection and its stacks.
const RequestBytes = 20 << 10

// lanesMax is the number of lanes at which the idle ones are forgotten.
const lanesMax = 1024

// Options configure a [Gate]. The zero value works.
type Options struct {
	// RequestMax is the time limit that the server gives its requests. Default 10s.
	RequestMax time.Duration
	// BytesMax is the memory budget of all waiting and running requests. Default: half of
	// GOMEMLIMIT or of the container's limit, and 512 MiB if there is neither.
	BytesMax int
	// AdmitAll turns the gate off: no request waits, and none is refused.
	AdmitAll bool
}

// Gate admits requests. Its methods may be called concurrently.
type Gate struct {
	off        bool
	requestMax time.Duration
	created    time.Time

	mu      sync.Mutex // also guards all lanes and places
	memory  budget
	lanes   map[string]*lane
	running int       // in all lanes that can be limited
	queued  time.Time // when a request last had to wait in a lane
	lagged  time.Time // when a review was last late, for lack of CPU
}

// New returns a gate. It need not be closed.
func New(o Options) *Gate {
	bytes := cmp.Or(o.BytesMax, membudget.Requests())
	return &Gate{
		off:        o.AdmitAll,
		requestMax: cmp.Or(o.RequestMax, 10*time.Second),
		created:    time.Now(),
		memory:     budget{unlimited: o.AdmitAll, size: bytes, free: bytes},
		lanes:      map[string]*lane{},
	}
}

// Request describes a request for [Gate.Enter].
type Request struct {
	// Lane names the kind of request, such as its route. In the lane "", a request only holds memory, and never waits.
	Lane string
	// Bytes is the memory that the request holds: usually [RequestBytes], plus the copies of its body.
	Bytes int
	// HandBackAfter is for a request that its sender can also serve elsewhere. After so long in a queue, it gets
	// context.DeadlineExceeded. The deadline of such a request is no sign of overload. Default 0: it keeps waiting.
	HandBackAfter time.Duration
	// Waited is how long the caller has already waited for the server, such as in [Place.Reserve].
	Waited time.Duration
}

// Enter waits until a request may run. ctx must end when the caller leaves, or when its time is up.
// The error is that of ctx, or matches [ErrOverloaded]. Without an error, call [Place.Leave] when the
// work is done, and before you cancel ctx. Read an HTTP request's body first, because net/http notices only then that
// a caller leaves.
func (g *Gate) Enter(ctx context.Context, r Request) (*Place, error) {
	p := &Place{gate: g, ctx: ctx, request: r, arrived: time.Now().Add(-r.Waited)}
	return p, p.Move(r.Lane)
}

// Busy reports whether a request has had to wait in the last seconds.
func (g *Gate) Busy() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.queued) < calmAfter || time.Since(g.memory.short) < calmAfter
}

// laneLocked returns the lane with a name. A new lane expects the latency of parent, which may be nil.
func (g *Gate) laneLocked(name string, parent *lane) *lane {
	if l := g.lanes[name]; l != nil {
		return l
	}
	if len(g.lanes) >= lanesMax {
		maps.DeleteFunc(g.lanes, func(_ string, l *lane) bool { return l.running.Len() == 0 })
	}

	l := &lane{gate: g, unlimited: g.off || name == ""}
	if parent != nil {
		l.baseline = baseline{usual: parent.usual, started: pioneers, answered: pioneers}
	}
	g.lanes[name] = l
	return l
}

// timedOut reports whether a request that has ended after so long has run out of time. Its time limit
// began a little before it reached the gate.
func (g *Gate) timedOut(waited time.Duration) bool { return waited > g.requestMax*9/10 }
