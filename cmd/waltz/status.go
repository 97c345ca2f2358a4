package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

type statusFlags struct {
	healthFlags
	strict bool
}

func newStatus() *command {
	var flags statusFlags
	cmd := newCommand(flags.runStatus, &cobra.Command{
		Use:   "status",
		Short: "Say whether the log and all that follows it are well",
		Long: `Say whether the log, its views, reactions, capture, archive, services and backup are well,
as the console's overview does. A problem comes with its runbook, and with a command if
one helps. Consequences are listed below their cause. This changes nothing, and works for
a cluster, a log in PostgreSQL, and a log in one process, such as waltz dev.

It checks what it is given, and says what it was not given. Name the databases of services
with --db, and sink files with --sink. Without --log, it uses the log of a sink file, or
else WALTZ_LOG.

The level of a part:
  ok        it was checked, and nothing is wrong
  absent    it was not given, or the log has none
  unknown   it could not be checked
  warn      it works, but needs an operator
  bad       it does not work, or readers get wrong results

The exit code is 0 only if each part is ok or absent. If a view is ten seconds behind,
the command watches it for five seconds, to see whether it moves. The log and each
database get half of --timeout to answer. What is not checked in time is unknown.

With --strict, risks count too: what works, but is not ready for production.

With --metrics-listen, the command keeps running, and serves the verdict to Prometheus.`,
		Example: `  waltz status --log waltz://127.0.0.1:7171
  waltz status --log postgres://app@localhost/app --db postgres://app@localhost/app
  waltz status --log zk://10.0.0.1:2181/waltz --db postgres://app@localhost/app --sink sales.yaml --output json
  waltz status --sink sales.yaml --backup /mnt/backup/waltz --strict
  waltz status --sink sales.yaml --metrics-listen 127.0.0.1:7191`,
		Args: cobra.NoArgs,
	})
	optionalLogFlags(cmd)
	statusTimeoutFlag(cmd)
	flags.addHealthFlags(cmd, "to check")
	cmd.Flags().BoolVar(&flags.strict, "strict", false, "also print risks, such as no backup or no policy, and exit with 1 if there is one")
	cmd.Flags().StringVar(&cmd.process.metricsListen, "metrics-listen", "", "keep running, and serve the verdict as Prometheus metrics at /metrics, host:port (default: none)")
	fromVariables(cmd, "log", "db")
	return cmd
}

func (flags *statusFlags) runStatus(ctx context.Context, cmd *invocation, _ []string) error {
	o, err := flags.healthOptions(cmd, checkStatusSink)
	if err != nil {
		return err
	}
	extendDefaultTimeout(cmd)
	address := statusLog(cmd, o.Sources())
	if address == "" && len(o.Sources()) == 0 {
		return usagef("waltz status needs --log, --db or --sink, or the variable WALTZ_LOG; see waltz status --help")
	}
	if listen := cmd.process.metricsListen; listen != "" {
		if err := checkListen(listen); err != nil {
			return usagef("--metrics-listen: %w", err)
		}
		return exportStatus(ctx, cmd, o, address)
	}
	limited, cancel := cmd.withTimeout(ctx)
	defer cancel()
	stop := progress(ctx, cmd.stderr, func() string { return "checking" })
	v, err := judge(limited, cmd, o, address)
	stop()
	if err := cmp.Or(err, context.Cause(ctx)); err != nil {
		return err
	}
	printed := health.Printed{Verdict: v, Strict: flags.strict}
	err = printResult(cmd, v, func(w io.Writer) error {
		_, err := io.WriteString(w, printed.String())
		return err
	})
	return cmp.Or(err, printed.Err())
}

// statusTimeoutFlag adds or adapts --timeout.
func statusTimeoutFlag(cmd *command) {
	if cmd.Flag("timeout") == nil {
		cmd.Flags().DurationVar(&cmd.timeout, "timeout", 10*time.Second, "")
	}
	cmd.Flag("timeout").Usage = "how long the command may take; without this flag, each check may take the default, and the command twice that"
}

// extendDefaultTimeout gives each check the default of --timeout, since a check gets half of the command's time.
func extendDefaultTimeout(cmd *invocation) {
	if !cmd.given("timeout") {
		cmd.timeout *= 2
	}
}

// judge returns the verdict, at the latest when ctx ends. The error is about a wrong address of the log.
func judge(ctx context.Context, cmd *invocation, o health.Options, address string) (health.Verdict, error) {
	m, err := openMonitor(ctx, cmd, o, address)
	return m.Once(ctx), err
}

// openMonitor connects to the log, if there is an address. That may take half of --timeout, and so may
// each check. The monitor is valid even with an error, which means that the address is wrong.
func openMonitor(ctx context.Context, cmd *invocation, o health.Options, address string) (*health.Monitor, error) {
	o.Timeout = cmd.timeout / 2
	o.Environ = os.Environ()
	o.Skip = cmd.skip
	if address == "" {
		return health.NewMonitor(o), nil
	}

	m, err := health.Connect(ctx, o, address, func(ctx context.Context, observe grpc.DialOption) (*waltz.Client, error) {
		return dialLog(ctx, cmd, address, cmd.cluster, observe)
	})
	if err != nil {
		err = usagef("--log: %w", err)
	}
	return m, err
}

// checkStatusSink is [checkConsoleSink], but leaves the mistakes of a file to the verdict. The variables may
// have other addresses than the file, because the status checks several.
func checkStatusSink(file string) (string, error) {
	path, err := checkSinkWith(file, sinks.Load)
	if _, is := errors.AsType[sinks.Mistakes](err); is {
		return filepath.Abs(file)
	}
	return path, err
}

// statusLog returns --log, or else the log that a sink file names, or else WALTZ_LOG. A folder is left to
// the sink, which could not start while this command has it open.
func statusLog(cmd *invocation, sources []health.Source) string {
	if cmd.log != "" && !annotated(cmd.flagSet.Lookup("log"), hasVariable) {
		return cmd.log
	}
	for _, source := range sources {
		if source.Sink == "" {
			continue
		}
		s, err := source.Load()
		if err != nil {
			continue
		}
		if written, _ := s.Written(); written != "" && !strings.HasPrefix(written, "file:") {
			return s.Log()
		}
	}
	return cmd.log
}
