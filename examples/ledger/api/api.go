// Package api serves a ledger as JSON over HTTP. The file openapi.yaml describes the routes.
//
// No answer is stored. Each is made from the entry in the log, so every instance gives a repeat the first answer.
package api

import (
	"context"
	_ "embed"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"

	"github.com/goccy/go-yaml"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/txcontext"
)

//go:embed openapi.yaml
var document []byte

// API has what the routes need. All fields are required.
type API struct {
	Ledger    *ledger.Ledger
	Answers   serve.Answers
	Readiness *serve.Readiness
	Gate      *admission.Gate // refuses the surplus under overload
	Circuit   *Circuit
}

// Routes returns the routes. It trusts its callers, so a public service must authenticate them first.
func (a *API) Routes() *http.ServeMux {
	mux := http.NewServeMux()
	for pattern, route := range map[string]func(*request) (any, error){
		"PUT /v1/accounts/{account}":                       a.openAccount,
		"GET /v1/accounts/{account}":                       a.getAccount,
		"GET /v1/accounts/{account}/statement":             a.getStatement,
		"POST /v1/accounts/{account}/closure":              a.closeAccount,
		"POST /v1/accounts/{account}/holds/{hold}/capture": a.captureHold,
		"POST /v1/accounts/{account}/holds/{hold}/release": a.releaseHold,
		"POST /v1/holds":                                   a.placeHold,
		"POST /v1/transfers":                               a.transfer,
		"GET /v1/transfers/{entry}":                        a.getTransfer,
		"POST /v1/entries":                                 a.post,
		"GET /v1/entries/{entry}":                          a.getEntry,
		"POST /v1/entries/{entry}/reversal":                a.reverse,
	} {
		mux.HandleFunc(pattern, a.handler(route))
	}

	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { write(w, http.StatusOK, state{"alive"}) })
	mux.HandleFunc("GET /readyz", a.ready)
	mux.HandleFunc("GET /openapi.yaml", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/yaml")
		_, _ = w.Write(document) // it fails only if the caller is gone
	})
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		text, _ := yaml.YAMLToJSON(document) // a test has parsed it
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(text)
	})
	return mux
}

const bodyMax = 16 << 10

func (a *API) handler(route func(*request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		call := &request{Request: r, answer: w.Header(), status: http.StatusOK, partitions: a.Ledger.Log.Partitions()}
		var result any
		var err error
		if call.body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, bodyMax)); err != nil {
			err = problem{Status: http.StatusRequestEntityTooLarge, Type: "too-large", Detail: "want a whole body of at most 16 KiB"}
		} else {
			result, err = a.admit(call, route)
		}
		if err != nil {
			a.problemOf(err).write(w)
			return
		}
		write(w, call.status, result)
	}
}

// admit calls a route, unless the instance is overloaded, or a write would only wait for an unreachable log.
func (a *API) admit(r *request, route func(*request) (any, error)) (any, error) {
	place, err := a.Gate.Enter(r.Context(), admission.Request{Lane: r.Pattern, Bytes: admission.RequestBytes + len(r.body)})
	if err != nil {
		return nil, problem{Status: http.StatusServiceUnavailable, Type: "unavailable", Detail: "this attempt did nothing: too many requests are running"}
	}
	defer place.Leave()
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		leave, err := a.Circuit.enter()
		if err != nil {
			return nil, err
		}
		defer leave()
	}
	return route(r)
}

type state struct {
	Status string `json:"status"`
}

func (a *API) ready(w http.ResponseWriter, r *http.Request) {
	err := a.Readiness.Check(r.Context())
	nothing := func(context.Context, ledger.Tables, txcontext.State) error { return nil }
	if err == nil && a.Ledger.View.Snapshot(r.Context(), 0, "", nothing) != nil {
		err = errors.New("the database can't be read")
	}
	if err != nil {
		problem{Status: http.StatusServiceUnavailable, Type: "not-ready", Detail: err.Error()}.write(w)
		return
	}
	write(w, http.StatusOK, state{"ready"})
}

// problem is the answer for an error, as RFC 9457 describes it.
type problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	Reason string `json:"reason,omitzero"` // the code of a refusal
}

func (p problem) Error() string { return p.Detail }

func (p problem) write(w http.ResponseWriter) {
	p.Type, p.Title = "urn:problem-type:ledger:"+p.Type, http.StatusText(p.Status)
	if p.Status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	write(w, p.Status, p)
}

var problemTypes = map[int]string{400: "bad-request", 409: "declined", 410: "gone", 413: "too-large", 422: "key-reused", 500: "internal", 503: "unavailable"}

func (a *API) problemOf(err error) problem {
	if p, is := errors.AsType[problem](err); is {
		return p
	}
	status, detail := a.Answers.Status(err)
	if errors.Is(err, ledger.ErrInvalid) {
		status, detail = http.StatusBadRequest, err.Error()
	} else if status == http.StatusInternalServerError {
		a.Answers.Logger.Error("request failed", "error", err)
	}
	refusal, _ := errors.AsType[ledger.Refusal](err)
	return problem{Status: status, Type: problemTypes[status], Detail: detail, Reason: refusal.Code}
}

func write(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	if status >= http.StatusBadRequest {
		w.Header().Set("Content-Type", "application/problem+json")
	}
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.MarshalWrite(w, v) // it fails only if the caller is gone
	_, _ = io.WriteString(w, "\n")
}
