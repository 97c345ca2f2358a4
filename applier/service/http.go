package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/fingerprint"
	"github.com/waltz-log/waltz/waltz"
)

// bodyMax limits the body of a request, in bytes.
const bodyMax = 1 << 20

// Handle returns a handler that makes a decision for each request. The body of a request is a T, as
// JSON. The answer says whether the transaction is committed, as [Service.Answer] describes. It comes within
// [Options.RequestMax] after the body, in any router. A panic of decide is logged, and answered with 500.
//
// If a request has the header Idempotency-Key, it is done only once, however often it is sent. The key applies to
// one service, one caller ([WithCaller]), one pattern of a ServeMux and one partition. If the key was already used
// with a different body, method, path or query, the answer is 422. Keys are kept forever, or for
// [Options.RequestKeysFor]. They stay valid if a wildcard of the pattern is renamed.
//
// To compare requests, the log keeps a hash of each request. A reader of the log could test guesses against the
// hash. So give each field of T that has a password or another secret the tag `waltz:"secret"`. The hash skips such
// fields. In edition 2, [Service.Run] and [Service.Serve] refuse to start if the name of a field looks like a secret,
// and the field has neither that tag nor `waltz:"notsecret"`. So call Handle before them.
func Handle[T any](s *Service, decide func(d *Decision, request T) error) http.Handler {
	s.current().handlers.addRequest(s.current().environment, reflect.TypeFor[T]())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		once, request, err := readRequest[T](s, w, r)
		if err != nil {
			s.Answer(w, nil, err)
			return
		}
		res, _, err := s.current().decider.once(r.Context(), once, func(d *Decision) error { return decide(d, request()) })
		s.Answer(w, done{res.Partition, res.ID, res.AlreadyDone, res.ID == waltz.None}, err)
	})
}

// Respond is like [Handle], but the answer is what decide returns, as with [Do]. The answer to a
// repeated request has the header Idempotent-Replayed: true.
func Respond[T, Answer any](s *Service, decide func(d *Decision, request T) (Answer, error)) http.Handler {
	in := s.current()
	in.handlers.addRequest(in.environment, reflect.TypeFor[T]())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		once, request, err := readRequest[T](s, w, r)
		if err != nil {
			s.Answer(w, nil, err)
			return
		}
		answer, res, err := answered(r.Context(), s, once, func(d *Decision) (Answer, error) { return decide(d, request()) })
		if err == nil && res.AlreadyDone {
			w.Header().Set("Idempotent-Replayed", "true")
		}
		s.Answer(w, answer, err)
	})
}

// readRequest reads the body and the key. Each call of request returns a value of its own, which an execution may change.
func readRequest[T any](s *Service, w http.ResponseWriter, r *http.Request) (_ *keyed, request func() T, _ error) {
	in := s.current()
	unused := new(T)

	// The server reads what follows the value before it answers, so that must arrive in time, too.
	connection := unlimitedOf(w, r)
	connection.setBodyDeadline(time.Now().Add(in.requestMax))
	limited := http.MaxBytesReader(w, r.Body, bodyMax)
	body, err := readJSON(limited, unused)
	if _, err := io.Copy(io.Discard, limited); errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, nil, fmt.Errorf("wait for the body of the request: %w", context.DeadlineExceeded)
	} else if err == nil {
		connection.setBodyDeadline(time.Time{})
	}

	if errors.Is(err, io.EOF) && needsNoBody(reflect.TypeFor[T]()) {
		body, err = []byte("{}"), nil
	}
	if err != nil {
		return nil, nil, Invalid(fmt.Errorf("the body is not the JSON that is expected here: %w", err))
	}
	once := new(keyed)
	if key := r.Header.Get("Idempotency-Key"); key != "" {
		decoded := unused
		under := func(pattern string) *keyed {
			f := fingerprint.Of(body, decoded)
			f.AddRoute(r, pattern, reflect.TypeFor[T]())
			request := new(keyed)
			request.identify(in.environment, pattern, key, f)
			return request
		}
		once = under(r.Pattern)
		if strings.Contains(r.Pattern, "{") {
			once.wildcards = &wildcardRequest{by: in.decider, muxes: in.handlers, request: r, under: under}
		}
	}
	once.recovers = true
	once.call = func(c *call) { c.request = r }
	return once, func() (value T) {
		if unused != nil {
			value, unused = *unused, nil
		} else {
			_, _ = readJSON(bytes.NewReader(body), &value) // it was read before
		}
		return value
	}, nil
}

// needsNoBody reports whether all of a request is in its route. Its type may name the secrets there.
func needsNoBody(t reflect.Type) bool {
	if t.Size() == 0 || t.Kind() != reflect.Struct {
		return t.Size() == 0
	}
	for f := range t.Fields() {
		if f.Tag.Get("json") != "-" {
			return false
		}
	}
	return true
}

// readJSON reads one value, and returns its text. It refuses texts with the character U+0000, which
// PostgreSQL can't store.
func readJSON(from io.Reader, to any) ([]byte, error) {
	var read bytes.Buffer
	body := json.NewDecoder(io.TeeReader(from, &read))
	body.DisallowUnknownFields()
	if err := body.Decode(to); err != nil {
		return nil, err
	}
	if bytes.Contains(bytes.ReplaceAll(read.Bytes(), []byte(`\\`), nil), []byte(`\u0000`)) {
		return nil, errors.New("a text has the character U+0000")
	}
	return read.Bytes(), nil
}

// done is the answer to a request whose transaction is committed, or that had nothing to do.
type done struct {
	Partition   waltz.Partition `json:"partition"`
	ID          waltz.ID        `json:"id"`
	AlreadyDone bool            `json:"already_done,omitempty"`
	Unchanged   bool            `json:"unchanged,omitempty"`
}

type problem struct {
	Error     string           `json:"error"`
	Partition *waltz.Partition `json:"partition,omitempty"` // of a misdirected request
}

// Answer writes value as JSON. If err is not nil, it tells the caller what that means for the
// request:
//
//	400  declined with [Invalid], with the reason
//	404  declined with [NotFound], with the reason
//	409  declined, with the reason
//	421  its partition belongs to another database; the field "partition" names it
//	422  the idempotency key belongs to another request
//	503  not done, or nobody knows; the text says which of them, and the request can be repeated
//	500  a mistake in the service, which is logged
func (s *Service) Answer(w http.ResponseWriter, value any, err error) {
	code, text := s.Explain(err)
	if code != CodeOK {
		p := problem{Error: text}
		if code == CodeMisdirected {
			p.Partition = &misdirected(err).Partition
		}
		value = p
	}
	if code.HTTPStatus() == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	s.write(w, code.HTTPStatus(), value)
}

// Ready answers 200 if this instance can serve, and otherwise 503 with the reason. Use it for a load
// balancer, for example as GET /readyz. See [Service.Check].
func (s *Service) Ready(w http.ResponseWriter, r *http.Request) {
	ctx := context.Background()
	if r != nil {
		ctx = r.Context()
	}
	if err := s.Check(ctx); err != nil {
		s.write(w, http.StatusServiceUnavailable, problem{Error: err.Error()})
		return
	}
	s.write(w, http.StatusOK, map[string]bool{"ready": true})
}

func (s *Service) write(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value) // it fails only if the caller is gone
}
