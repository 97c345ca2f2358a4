package service

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"
	"strings"

	"github.com/waltz-log/waltz/internal/base/httpserver"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

const keyHeader = "Idempotency-Key"

// route serves [Handle], [Respond] and [Route] in three steps: it reads a T, decides with the result R, and answers.
type route[T, R any] struct {
	ignoresBody bool
	hashed      fingerprint.Type
	forwardable *forwardable // may be nil
	call        func(ctx context.Context, once *keyed, request func() T) (R, txcontext.Result, error)

	// Only the answer depends on these.
	status      int
	marksReplay bool
	show        func(*http.Request, R) (any, error) // may be nil
}

func newRoute[T, R any](s *Service, call func(context.Context, *keyed, func() T) (R, txcontext.Result, error)) *route[T, R] {
	in := s.current()
	in.handlers.addRequest(in.environment, reflect.TypeFor[T]())
	return &route[T, R]{hashed: fingerprint.NewType(reflect.TypeFor[T]()), call: call, status: http.StatusOK}
}

// answeringRoute returns the route of a decision that returns a value.
func answeringRoute[T, R any](s *Service, site string, decide func(*Decision, T) (R, error)) *route[T, R] {
	rt := newRoute(s, func(ctx context.Context, once *keyed, request func() T) (R, txcontext.Result, error) {
		return answered(ctx, s, once, func(d *Decision) (R, error) { return decide(d, request()) })
	})
	rt.marksReplay = true
	rt.forwardable = allowAnswering(s, site, decide)
	return rt
}

func (rt *route[T, R]) handler(s *Service) http.HandlerFunc {
	return s.sameSite(func(w http.ResponseWriter, r *http.Request) {
		counted := s.countBody(w, r)
		defer counted.leave()

		body, err := readBody[T](s, w, r, counted, rt.ignoresBody)
		if err != nil {
			rt.fail(s, w, r, err)
			return
		}

		result, res, err := rt.decide(s, r, &body)
		if err != nil {
			rt.fail(s, w, r, err)
			return
		}
		rt.answer(s, w, r, result, res)
	})
}

// decide makes the decision of a request, once for each idempotency key.
func (rt *route[T, R]) decide(s *Service, r *http.Request, body *requestBody[T]) (none R, _ txcontext.Result, _ error) {
	in := s.current()
	key := r.Header.Get(keyHeader)
	if key == "" && body.refusal != nil {
		return none, notDone(0), body.refusal
	}
	if err := checkCaller(withLogin(r.Context(), r), key); err != nil {
		return none, notDone(0), err
	}

	under := func(pattern string) *keyed {
		once := &keyed{pattern: cmp.Or(r.Pattern, reflect.TypeFor[T]().String()), recovers: true, refusal: body.refusal, call: func(c *call) { c.request = r }}
		if key != "" {
			f := rt.hashed.Of(body.text, body.decoded)
			f.AddRoute(r, pattern, rt.hashed)
			once.identify(in.environment, CallerOf(r.Context()), pattern, key, f)
		}
		return once
	}
	once := under(r.Pattern)
	once.waited = body.waited
	if key != "" && strings.Contains(r.Pattern, "{") {
		once.wildcards = &wildcardRequest{by: in.decider, muxes: in.handlers, request: r, under: under}
	}
	if rt.forwardable != nil && body.refusal == nil {
		once.route = rt.forwardable
		once.body = func() []byte { return body.text }
	}
	return rt.call(r.Context(), once, body.value)
}

// fail answers a request that has failed before or in its decision. Only here is it known that nothing
// was done: the decision is all that the route does, and a request without a key has no earlier attempt.
func (rt *route[T, R]) fail(s *Service, w http.ResponseWriter, r *http.Request, err error) {
	code, text := s.Explain(err)
	uncommitted := code == CodeUnavailable || code == CodeMisdirected || code == CodeInternal && !errors.Is(err, errPanicked)
	if uncommitted && r.Header.Get(keyHeader) == "" {
		switch text {
		case meanings[CodeUnavailable].text:
			text = "send it again"
		case overloadedText:
			text = "the service is overloaded, so send it again later"
		}
		text = "nothing was done: " + text
	}
	writeError(s, w, code, text, err)
}

// answer answers a request whose decision has succeeded.
func (rt *route[T, R]) answer(s *Service, w http.ResponseWriter, r *http.Request, result R, res txcontext.Result) {
	if rt.marksReplay && res.AlreadyDone {
		w.Header().Set("Idempotent-Replayed", "true")
	}

	var value any = result
	var err error
	if rt.show != nil {
		value, err = callLimited(s, r.WithContext(context.WithValue(r.Context(), admittedKey{}, true)), rt.show, result)
	}
	if err == nil {
		err = httpserver.WriteJSON(w, rt.status, value)
	}

	switch {
	case err == nil:
	case res.ID == waltz.None:
		s.Answer(w, nil, err)
	default:
		rt.failAfterCommit(s, w, r, err)
	}
}

// failAfterCommit hides the cause from the caller, for whom a 404 would mean that the request has failed.
// Clients repeat a request after 503, so only a request with a key gets that status.
func (rt *route[T, R]) failAfterCommit(s *Service, w http.ResponseWriter, r *http.Request, cause error) {
	s.current().logger.Repeated("a request was done, but its answer can't be read", "route", r.Pattern, "error", cause)

	code, advice := CodeInternal, "don't send it again"
	if r.Header.Get(keyHeader) != "" && s.CodeOf(cause) == CodeUnavailable {
		code, advice = CodeUnavailable, "send it again with the same Idempotency-Key"
	}
	err := errors.New("this request was done, but its answer can't be read: " + advice)
	writeError(s, w, code, err.Error(), err)
}
