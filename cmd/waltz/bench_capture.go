package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/lab/bench/capturebench"
	"github.com/waltz-log/waltz/internal/text/bytesize"
)

// Limits of bench capture. It keeps two times in memory for each transaction whose delay it measures.
const (
	benchAccountsMax = 1_000_000_000
	benchRateMax     = 100_000
	benchRoundsMax   = 100
)

type benchCaptureFlags struct{ options capturebench.Options }

func newBenchCapture() *command {
	var flags benchCaptureFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "capture",
		Short: "Measure a sink over a captured PostgreSQL database",
		Long: `Measure a sink over a captured PostgreSQL database, with the tables and the transaction of
pgbench. The sink is a waltz sink run with its own log, and mirrors all columns.

  first copy         from the start of the process until readers see all rows, against
                     COPY from the source into tables with the same keys
  CPU                of both servers and the sink, for each changed row of a backlog,
                     against PostgreSQL's own subscriber. They take turns, their starts
                     count, and the median round is reported
  delay              from a commit until a reader, who asks every 2 ms, sees it in a
                     materialized view with a join and sums
  large transaction  one UPDATE of all accounts, while the sink has that view

Memory is the peak of the sink's process. At the end, all views are compared with the
source, and a difference is an error.

It needs Linux, and superusers of two idle servers on this machine. The source must have
wal_level = logical. One server works, too, but its senders also read the target's WAL.
Your tables are not touched: it creates databases, and drops them with their slots.`,
		Example: `  waltz bench capture --postgres postgres://admin@localhost/postgres --db postgres://admin@localhost/postgres
  waltz bench capture --postgres postgres://admin@localhost:5433/postgres --db postgres://admin@localhost:5434/postgres -o json`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.options.Source, "postgres", "", "address of the source's server: postgres://user:pw@host/db")
	f.StringVar(&flags.options.Target, "db", "", "address of the target's server: postgres://user:pw@host/db")
	need(cmd, "postgres", "db")
	f.StringVar(&flags.options.Dir, "dir", os.TempDir(), "folder for the temporary log")
	f.IntVar(&flags.options.Accounts, "accounts", 1_000_000, "number of rows of the first copy, and of the large transaction")
	f.IntVar(&flags.options.Backlog, "transactions", 50_000, "number of source transactions in a backlog; each changes four rows")
	f.IntVar(&flags.options.Rounds, "rounds", 3, "number of backlogs")
	f.IntVar(&flags.options.Rate, "rate", 500, "source transactions per second while the delay is measured")
	f.DurationVar(&flags.options.Duration, "duration", 20*time.Second, "how long to measure the delay, after a warm-up of a quarter of it")
	return cmd
}

func checkBenchCapture(o capturebench.Options) error {
	for _, given := range [][2]string{{"postgres", o.Source}, {"db", o.Target}} {
		if _, err := postgres.ConnString(given[1]); err != nil {
			return usagef("--%s: %w", given[0], err)
		}
	}
	switch {
	case o.Accounts < 1 || o.Accounts > benchAccountsMax:
		return usagef("--accounts %d: want 1 to %d", o.Accounts, benchAccountsMax)
	case o.Backlog < 1 || o.Backlog > benchRoundMax:
		return usagef("--transactions %d: want 1 to %d", o.Backlog, benchRoundMax)
	case o.Rounds < 1 || o.Rounds > benchRoundsMax:
		return usagef("--rounds %d: want 1 to %d", o.Rounds, benchRoundsMax)
	case o.Rate < 1 || o.Rate > benchRateMax:
		return usagef("--rate %d: want 1 to %d", o.Rate, benchRateMax)
	case o.Duration <= 0 || o.Duration.Seconds()*float64(o.Rate) > benchRoundMax:
		return usagef("--duration %s: want a time above 0, with at most %d transactions at --rate", o.Duration, benchRoundMax)
	}
	return nil
}

func (flags *benchCaptureFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	o := flags.options
	if err := checkBenchCapture(o); err != nil {
		return err
	}
	for _, server := range []string{o.Source, o.Target} {
		if err := connectDB(ctx, cmd.stderr, server); err != nil {
			return err
		}
	}
	if o.Program, err = os.Executable(); err != nil {
		return err
	}
	o.Progress = func(what string) { fmt.Fprintln(cmd.stderr, what) }
	f, err := capturebench.Run(ctx, o)
	if err != nil {
		return err
	}
	return printResult(cmd, f, func(w io.Writer) error { return printCapture(w, f) })
}

func printCapture(w io.Writer, f capturebench.Figures) error {
	cost := func(c capturebench.Cost) string {
		return fmt.Sprintf("%.1f µs (source %.1f, Waltz %.1f, target %.1f)", c.Total, c.Source, c.Waltz, c.Target)
	}
	const form = `first copy         %d rows, %.0f a second: %.2f times the %.0f of COPY; peak memory %s
CPU for a change   %.2f times the subscriber's
  mirrors          %s
  subscriber       %s
delay              p50 %.1f ms, p99 %.1f ms, max %.1f ms, at %.0f transactions a second
large transaction  %d rows in %.1f s; peak memory %s
`
	_, err := fmt.Fprintf(w, form,
		f.Copy.Rows, f.Copy.PerSec, f.Copy.Ratio, f.Copy.CopyPerSec, bytesize.Show(f.Copy.PeakMemory),
		f.CPU.Ratio, cost(f.CPU.Mirrors), cost(f.CPU.Subscriber),
		f.Delay.P50, f.Delay.P99, f.Delay.Max, f.Delay.PerSec,
		f.Large.Rows, f.Large.Seconds, bytesize.Show(f.Large.PeakMemory),
	)
	return err
}
