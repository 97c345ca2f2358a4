package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Ledger carries out the requests. Its methods are called concurrently.
type Ledger interface {
	// Partitions returns the number of partitions. PartitionOf returns the partition of an
	// account.
	Partitions() int
	PartitionOf(a ledger.Account) waltz.Partition
	// Open and Transfer do the same as the methods of ledger.Ledger.
	Open(ctx context.Context, a ledger.Account, depositMinor int64, on ledger.Date, opts ...txcontext.Option) (txcontext.Result, error)
	Transfer(ctx context.Context, o ledger.Order, opts ...txcontext.Option) (txcontext.Result, error)
	// Entry reads an entry from the log. is reports whether the transaction is an entry.
	Entry(ctx context.Context, p waltz.Partition, id waltz.ID) (e ledger.Entry, is bool, err error)
	// WaitFor returns when the view shows a transaction, or when ctx ends.
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	// Read calls read with one state of the view, and the high-water mark of a partition.
	Read(ctx context.Context, p waltz.Partition, read func(ctx context.Context, s view.Snapshot, mark waltz.ID) error) error
	// Passes reports whether err is trouble of the database that goes away by itself.
	Passes(err error) bool
	// Ready returns the result of each readiness check. nil means that the check succeeded.
	Ready(ctx context.Context) map[string]error
}

// Options of an API. All fields but Ledger have defaults.
type Options struct {
	Ledger Ledger // required

	// RequestMax is the time limit of a request, including waits. Default 5s, at least 1ms.
	RequestMax time.Duration
	// InFlightMax is the most requests at a time. More are refused. Default 1024.
	InFlightMax int
	// BodyBytesMax is the largest body of a request. Default 16 KiB.
	BodyBytesMax int64
	// ReadyMax is the time limit of a readiness check. Default 1s, at least 1ms.
	ReadyMax time.Duration
	// Today returns the booking date. Default: today in UTC.
	Today func() ledger.Date
	// Metrics is shown at /metrics. The API adds its own metrics to it. Default: only those.
	Metrics *prometheus.Registry
	// Logger gets an error for each request that failed because of a bug. If a request failed
	// for another reason, such as a log that can't be reached, it gets a line at debug level.
	// Default: no logs.
	Logger *slog.Logger
}

func (o Options) withDefaults() (Options, error) {
	setDefault(&o.RequestMax, 5*time.Second)
	setDefault(&o.InFlightMax, 1024)
	setDefault(&o.BodyBytesMax, 16<<10)
	setDefault(&o.ReadyMax, time.Second)
	if o.Today == nil {
		o.Today = func() ledger.Date { return ledger.DateOf(time.Now()) }
	}
	if o.Metrics == nil {
		o.Metrics = prometheus.NewRegistry()
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	var errs []error
	for _, c := range []struct {
		bad  bool
		what string
	}{
		{o.Ledger == nil, "Ledger is required"},
		{o.RequestMax < time.Millisecond, "RequestMax: want at least 1ms"},
		{o.InFlightMax < 1, "InFlightMax: want at least 1"},
		{o.BodyBytesMax < 1, "BodyBytesMax: want at least 1"},
		{o.ReadyMax < time.Millisecond, "ReadyMax: want at least 1ms"},
	} {
		if c.bad {
			errs = append(errs, errors.New(c.what))
		}
	}
	return o, errors.Join(errs...)
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// API serves a ledger over HTTP. Use New to make one.
type API struct {
	Options
	metrics *httpMetrics
	slots   chan struct{}   // holds one element for each request that is being served
	gate    *admission.Gate // decides which of them run
	yaml    []byte
	json    []byte
}

// route is one operation. The limits hold for operations of the ledger. They don't hold for
// health, metrics and documents, so these work under any load.
type route struct {
	method, path string
	limited      bool
	serve        func(w http.ResponseWriter, r *http.Request) error
}

func (a *API) routes() []route {
	return []route{
		{"PUT", "/v1/accounts/{account}", true, a.openAccount},
		{"GET", "/v1/accounts/{account}", true, a.account},
		{"GET", "/v1/accounts/{account}/statement", true, a.statement},
		{"POST", "/v1/transfers", true, a.transfer},
		{"GET", "/v1/transfers/{transfer}", true, a.transferStatus},
		{"GET", "/healthz", false, a.health},
		{"GET", "/readyz", false, a.ready},
		{"GET", "/metrics", false, a.showMetrics},
		{"GET", "/openapi.yaml", false, a.openAPIYAML},
		{"GET", "/openapi.json", false, a.openAPIJSON},
	}
}

// New returns an API. It checks the options, and registers the API's metrics.
func New(o Options) (*API, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("api: %w", err)
	}
	a := &API{Options: o, slots: make(chan struct{}, o.InFlightMax)}
	a.gate = admission.New(admission.Options{RequestMax: o.RequestMax})
	if a.yaml, a.json, err = document(); err != nil {
		return nil, fmt.Errorf("api: %w", err)
	}
	if a.metrics, err = newHTTPMetrics(o.Metrics); err != nil {
		return nil, fmt.Errorf("api: %w", err)
	}
	return a, nil
}

// Handler returns the HTTP handler of all routes. It answers every other request with a
// problem.
func (a *API) Handler() http.Handler {
	mux := http.NewServeMux()
	allowed := map[string][]string{}
	for _, r := range a.routes() {
		mux.Handle(r.method+" "+r.path, a.operation(r))
		allowed[r.path] = append(allowed[r.path], r.method)
	}
	for path, methods := range allowed {
		mux.Handle(path, a.operation(route{path: path, serve: func(w http.ResponseWriter, r *http.Request) error {
			w.Header().Set("Allow", strings.Join(methods, ", "))
			return methodNotAllowed.because("%s is not one of %s", r.Method, strings.Join(methods, ", "))
		}}))
	}
	mux.Handle("/", a.operation(route{path: "other", serve: func(_ http.ResponseWriter, r *http.Request) error {
		return noRoute.because("there is nothing at %s; see /openapi.yaml", r.URL.Path)
	}}))
	return mux
}
