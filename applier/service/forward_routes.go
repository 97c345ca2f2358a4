package service

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/forward"
	"github.com/waltz-log/waltz/txcontext"
)

// Command returns a function that is like [Do], with method, key and request as its [Request]. Because decide gets
// its request as an argument, another instance can run it: see [Options.ForwardRequests]. A request or an answer that
// JSON would change stays in this instance. Call Command once for each method, before [Service.Run].
func Command[T, Answer any](s *Service, method string, decide func(d *Decision, request T) (Answer, error)) func(ctx context.Context, key string, request T) (Answer, txcontext.Result, error) {
	route := allowAnswering(s, method, decide)

	return func(ctx context.Context, key string, request T) (answer Answer, _ txcontext.Result, _ error) {
		once, err := Request{Key: key, Method: method, Body: request}.keyed(ctx, s.current().environment)
		if err != nil {
			return answer, notDone(0), err
		}

		once.route = route
		once.body = func() []byte { return losslessJSON(request) }
		return answered(ctx, s, once, func(d *Decision) (Answer, error) { return decide(d, request) })
	}
}

// losslessJSON returns nil unless decoding gives the same value.
func losslessJSON[T any](value T) []byte {
	var decoded T
	text, err := json.Marshal(value)
	if err != nil || json.Unmarshal(text, &decoded) != nil {
		return nil
	}

	original, _ := any(value).(proto.Message)
	if message, is := any(decoded).(proto.Message); is && proto.Equal(original, message) || reflect.DeepEqual(value, decoded) {
		return text
	}
	return nil
}

// forwardable is a decision that every instance of a build can run from the body of a request.
type forwardable struct {
	id     uint64
	decide func(d *Decision, body []byte) (answer []byte, _ error)

	ambiguous   atomic.Bool          // another decision has the same id
	usesRequest atomic.Bool          // it has called Decision.Request
	contention  []forward.Contention // for each partition
}

// forwardables has the handlers that a program has made between Open and Run. A later handler may be made for one request, and
// capture its variables.
type forwardables struct {
	mu     sync.Mutex
	closed bool
	byID   map[uint64]*forwardable
}

// allowForwarding returns nil if a decision is never forwarded. original is the program's own function.
func allowForwarding[T any](s *Service, name string, original any, decide func(*Decision, T) ([]byte, error)) *forwardable {
	all := &s.forwardables
	all.mu.Lock()
	defer all.mu.Unlock()
	if !s.options.ForwardRequests || all.closed {
		return nil
	}

	// The order of the handlers can't identify them, because a loop over a map may have made them.
	function := runtime.FuncForPC(reflect.ValueOf(original).Pointer()).Name()
	id := xxh3.HashString(fmt.Sprintf("%s %s %T", name, function, original))
	if other := all.byID[id]; other != nil {
		other.ambiguous.Store(true)
		s.current().logger.Info("one statement makes several handlers of the same function, so their requests are not forwarded", "place", name, "function", function)
		return nil
	}

	route := &forwardable{id: id, contention: make([]forward.Contention, s.Log().Partitions())}
	route.decide = func(d *Decision, body []byte) ([]byte, error) {
		var request T
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		return decide(d, request)
	}

	if all.byID == nil {
		all.byID = map[uint64]*forwardable{}
	}
	all.byID[id] = route
	return route
}

// allowAnswering is like allowForwarding, for a decision that returns its answer.
func allowAnswering[T, Answer any](s *Service, name string, decide func(*Decision, T) (Answer, error)) *forwardable {
	return allowForwarding(s, name, decide, func(d *Decision, request T) ([]byte, error) {
		answer, err := answerOf(d, func(d *Decision) (Answer, error) { return decide(d, request) })
		if err != nil {
			return nil, err
		}

		encoded := d.put.Data
		if d.answer.separate {
			encoded = losslessJSON(answer)
		}
		if encoded == nil || len(encoded) > forward.BytesMax {
			d.requireCaller()
		}
		return encoded, nil
	})
}

// callSite returns the file and line at which the program has called Handle, Respond or Route.
func callSite() string {
	_, file, line, _ := runtime.Caller(2)
	return fmt.Sprintf("%s:%d", file, line)
}

// close returns the IDs. From then on, byID may be read without the lock.
func (f *forwardables) close() []uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.closed = true
	return slices.Sorted(maps.Keys(f.byID))
}
