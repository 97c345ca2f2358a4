package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/access"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/waltz"
)

// servedLog is the log behind the HTTP interface and the console.
type servedLog struct {
	client  *waltz.Client
	address string // as --log takes it; it may have a password
}

// httpProcess is the part of a process that serves --http-listen. It is nil without that flag.
type httpProcess struct {
	server  *access.Server
	id      *secure.Identity // nil without TLS
	console health.Options
	kinds   gateway.KindNames
	reports *servedReports
}

// listenHTTP takes the address of --http-listen. Call close at the end.
func listenHTTP(cmd *cobra.Command) (*httpProcess, error) {
	o := access.Options{Listen: cmd.Flag("http-listen").Value.String(), Policy: cmd.Flag("policy").Value.String()}
	if o.Listen == "" {
		return nil, nil
	}
	pages, err := healthOptions(cmd, checkConsoleSink)
	if err != nil {
		return nil, err
	}
	pairs, _ := cmd.Flags().GetStringSlice("http-kinds")
	kinds, err := gateway.ParseKindNames(pairs)
	if err != nil {
		return nil, usagef("--http-kinds %w", err)
	}
	if o.Logger, err = logger(cmd); err != nil {
		return nil, err
	}
	served, err := selectReports(cmd, pages.Sources(), o.Logger)
	if err != nil {
		return nil, err
	}
	if o.Identity, err = secure.LoadHTTPS(httpTLS(cmd), o.Logger); err != nil {
		return nil, usagef("TLS for --http-listen: %w", err)
	}
	o.Allow, _ = cmd.Flags().GetStringSlice("tls-allow") // a gateway lacks the flag
	o.Rate, _ = cmd.Flags().GetInt("http-rate")
	if err := proxyOptions(cmd, &o); err != nil {
		return nil, err
	}
	s, err := access.Listen(cmd.Context(), o)
	if errors.Is(err, access.ErrOpen) {
		return nil, usagef("--http-listen %s: %w: use 127.0.0.1, or add --policy, with TLS or --behind-proxy; see waltz gateway --help", o.Listen, err)
	} else if err != nil {
		return nil, err
	}
	return &httpProcess{s, o.Identity, pages, kinds, served}, nil
}

// serve serves a log until stop is called. stop waits for requests, up to --drain.
func (p *httpProcess) serve(cmd *cobra.Command, log servedLog) (stop func() error) {
	o := gatewayOptions(cmd, p.server.Stopping())
	o.Kinds = p.kinds
	o.Logger, _ = logger(cmd) // its flags were checked when the listener was opened
	mux := http.NewServeMux()
	mux.Handle("/v1/", gateway.New(log.client, o))
	served := p.reports.start(cmd, log.client, o)
	mux.Handle(reports.Path, served)
	mux.Handle(reports.Path+"/", served)
	pages, stopChecks := consoleHandler(cmd, p.console, log)
	mux.Handle("/", pages)
	p.server.Serve(mux, func(ctx context.Context) error { return logAnswers(ctx, log.client) })
	return func() error {
		defer stopChecks()
		ctx, cancel, err := drainContext(cmd)
		if err != nil {
			return errors.Join(err, served.Close())
		}
		defer cancel()
		p.server.Stop(ctx)
		return served.Close()
	}
}

// serveEmbedded is serve for the log of this process.
func (p *httpProcess) serveEmbedded(cmd *cobra.Command, w *embedded.Waltz) (stop func() error, err error) {
	if p == nil {
		return func() error { return nil }, nil
	}
	c, err := dialInside(cmd, w, p.console.Observer.DialOption())
	if err != nil {
		return nil, fmt.Errorf("serve --http-listen: %w", err)
	}
	stopHTTP := p.serve(cmd, servedLog{c, "waltz://" + w.Addr().String()})
	return func() error { return errors.Join(stopHTTP(), c.Close()) }, nil
}

// dialInside connects to the log of this process, without the network.
func dialInside(cmd *cobra.Command, w *embedded.Waltz, more ...grpc.DialOption) (*waltz.Client, error) {
	log, err := logger(cmd)
	if err != nil {
		return nil, err
	}
	inside := waltz.Scheme{Name: "inside", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		t := w.Transport()
		t.Close = nil // the log outlives this client
		return t, nil
	}}
	return waltz.Dial(cmd.Context(), "inside://log", waltz.Options{Schemes: []waltz.Scheme{inside}, GRPC: more, Logger: log})
}

func (p *httpProcess) url() string {
	if p == nil {
		return ""
	}
	return p.server.URL()
}

func (p *httpProcess) collectors() []prometheus.Collector {
	if p == nil {
		return nil
	}
	return p.server.Collectors()
}

// failed receives the error if the server ends without a stop.
func (p *httpProcess) failed() <-chan error {
	if p == nil {
		return nil
	}
	return p.server.Failed()
}

func (p *httpProcess) close() {
	if p != nil {
		p.server.Close()
	}
}
