package main

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/examples/ledger/api"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/txcontext"
)

type serveFlags struct {
	log, db, listen string
	partitions      int
	requestMax      time.Duration
	drain           time.Duration
	inFlight        int
	onPoison        string
}

func serveCommand() *cobra.Command {
	var f serveFlags
	c := &cobra.Command{
		Use:   "serve",
		Short: "Serve the ledger as JSON over HTTP",
		Long: `Serve the ledger over HTTP. /openapi.yaml describes the routes. There are also /healthz,
/readyz and /metrics. When the ledger is ready, the command prints one line on stdout, with
its address.

Several instances can serve the same log and database, each on its own address. Any of them
may be killed at any time.

SIGTERM and SIGINT stop the process. /readyz reports it at once. After SIGTERM, the process
keeps serving for 3 seconds, or for half of --drain if that is less, so that a load balancer
can notice. It answers the requests that it has accepted, and ends with exit code 0.

If the log can't be reached, writes are refused with status 503. One at a time waits for the
log, up to --request-max. The others are refused at once.`,
		Example: `  ledger serve --log waltz://127.0.0.1:7171 --db sqlite:///tmp/bank/view.db --listen 127.0.0.1:8080
  curl -X PUT -H 'Content-Type: application/json' -d '{"deposit_minor":10000}' http://127.0.0.1:8080/v1/accounts/1
  curl -H 'Content-Type: application/json' -H 'Idempotency-Key: rent-2026-01' \
    -d '{"from":1,"to":2,"amount_minor":2500}' http://127.0.0.1:8080/v1/transfers`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := f.check(c); err != nil {
				return err
			}
			return runServe(c, f)
		},
	}
	c.Flags().StringVar(&f.log, "log", "", "the log: postgres://user@host/db, waltz://host:port,... or file:///abs/dir, which only one process can have (required)")
	command.DatabaseFlag(c, &f.db)
	c.Flags().StringVar(&f.listen, "listen", "127.0.0.1:8080", "address to serve on, host:port; with port 0, the system chooses a free port")
	command.PartitionsFlag(c, &f.partitions)
	c.Flags().DurationVar(&f.requestMax, "request-max", 5*time.Second, "how long a request may take, with all waits")
	c.Flags().DurationVar(&f.drain, "drain", 10*time.Second, "how long to wait for running requests when the process is stopped")
	c.Flags().IntVar(&f.inFlight, "in-flight", 1024, "largest number of requests at the same time; more are refused")
	command.PolicyFlag(c, &f.onPoison)
	command.OutputFlag(c, "table", "json")
	return c
}

func (f *serveFlags) check(c *cobra.Command) error {
	if err := command.Need(c, "log", "db", "listen"); err != nil {
		return err
	}
	if _, _, err := net.SplitHostPort(f.listen); err != nil {
		return command.Usagef("--listen: want host:port")
	}
	if err := command.CheckPartitions(c, f.partitions); err != nil {
		return err
	}
	switch {
	case f.requestMax < 10*time.Millisecond || f.requestMax > time.Hour:
		return command.Usagef("--request-max %s: want 10ms to 1h", f.requestMax)
	case f.drain <= 0:
		return command.Usagef("--drain %s: want more than 0", f.drain)
	case f.inFlight < 1 || f.inFlight > 100_000:
		return command.Usagef("--in-flight %d: want 1 to 100,000", f.inFlight)
	}
	return nil
}

// options returns the options of the service that the flags ask for.
func (f *serveFlags) options(c *cobra.Command) (o service.Options, err error) {
	o.Log, o.Partitions = f.log, f.partitions
	o.Runner = txcontext.Options{InFlightMax: f.inFlight, AttemptsMax: -1}
	if o.Logger, err = command.Logger(c); err != nil {
		return o, err
	}
	if o.Policy, err = command.Policy(f.onPoison); err != nil {
		return o, err
	}
	o.Ignore = command.Ignore(c)
	o.Database, err = command.Database(f.db)
	return o, err
}

// runServe opens the service and answers requests until the command's context ends.
func runServe(c *cobra.Command, f serveFlags) (err error) {
	o, err := f.options(c)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", f.listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	o.Metrics = registry
	s, err := service.New(c.Context(), o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	a, err := api.New(api.Options{
		Ledger: s, RequestMax: f.requestMax, InFlightMax: f.inFlight, Metrics: registry, Logger: o.Logger,
	})
	if err != nil {
		return err
	}
	if err := printServed(c, served{"http://" + listener.Addr().String(), s.Partitions()}); err != nil {
		return err
	}
	return serve.Run(c.Context(), serve.Options{
		Listener: listener, Handler: a.Handler(), Background: s.Background(true),
		Draining: func() { s.Draining.Store(true) }, RequestMax: f.requestMax, DrainMax: f.drain,
	})
}

// served is printed when the server is ready for requests.
type served struct {
	Address    string `json:"address"`
	Partitions int    `json:"partitions"`
}

func printServed(c *cobra.Command, s served) error {
	if command.Output(c) == "json" {
		return command.PrintJSON(c.OutOrStdout(), s)
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "serving %s: %s, described at %[1]s/openapi.yaml\n", s.Address, command.Counted(s.Partitions, "partition", "partitions"))
	return err
}
