package main

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/cmd/waltz/internal/sinkrun"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// addSinkHTTPFlags adds the gateway's flags that concern reports to waltz sink run.
func (flags *httpFlags) addSinkHTTPFlags(cmd *command) {
	flags.addListenerFlags(cmd, "", "address of the sinks' reports over HTTP, host:port; without --policy, a loopback address; $WALTZ_HTTP_LISTEN is ignored (default: none)")
	config.IgnoreVariable(cmd.Flags(), "http-listen") // a gateway's variable must not publish a sink's views
	cmd.Flags().BoolVar(&flags.httpTrustLoopback, trustLoopback, false, "without --policy, let every program of this machine read the reports although the log has TLS")
	cmd.Flag("report").Usage = "report to serve at /v1/reports: SINK/VIEW or SINK/* (default: all)"
	cmd.Flag("policy").Usage = "YAML file with the roles of callers over HTTP; changes apply without a restart (default: only loopback, no credentials)"
}

// listenForSinks is listenHTTP for the reports of some sinks. files has the path of each.
func (flags *httpFlags) listenForSinks(ctx context.Context, cmd *invocation, all []*sinks.Sink, files []string) (*httpProcess, error) {
	if flags.httpListen == "" {
		return nil, nil
	}
	from := reports.Sources{Reports: flags.report}
	if !cmd.given("report") {
		from.Reports = []string{"all"}
	}
	for i, s := range all {
		// checkHTTP has seen only the log of the flags.
		if tls, _, _ := secure.FromAddress(s.Log()); tls != (waltz.TLS{}) && cmd.process.policy == "" && !flags.httpTrustLoopback {
			return nil, usagef("%s has a log with TLS, but every program of this machine could read its reports: add --policy, or allow that with --%s", files[i], trustLoopback)
		}
		if s.Captured() { // it never reads its file again
			from.Sinks = append(from.Sinks, s)
		} else {
			from.Sinks = append(from.Sinks, savedSink{s, files[i]})
		}
	}
	selected, err := reports.Select(ctx, from)
	if err != nil {
		return nil, usagef("--report %w", err)
	}
	p := &httpProcess{flags: flags, selected: selected}
	return p, p.listen(ctx, cmd)
}

func (p *httpProcess) sinkCollectors() []prometheus.Collector {
	if p == nil {
		return nil
	}
	return slices.Concat(p.collectors(), p.server.PolicyCollectors(), tlsMetrics(p.id))
}

// serveSinks serves reports while run runs the sinks. They stop last, because a request may wait for them.
func (p *httpProcess) serveSinks(ctx context.Context, cmd *invocation, running *sinkrun.Supervisor, run func(context.Context) error) (err error) {
	p.openReports(cmd, nil)
	running.SetLog = p.reports.SetLog
	p.server.Serve(p.reports, running.Connected)
	cmd.logger.Info("serving reports", "url", p.url()+reports.Path)

	life, stopSinks := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() {
		defer stopSinks()
		ended <- run(life)
	}()
	select {
	case <-ctx.Done():
	case <-life.Done():
	case err = <-p.failed():
	}
	err = errors.Join(err, drain(ctx, cmd, p.stop))
	stopSinks()
	return errors.Join(err, <-ended)
}
