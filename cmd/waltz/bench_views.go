package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/lab/bench/viewsbench"
	"github.com/waltz-log/waltz/waltz"
)

// Limits of bench views. The changes of a round are made in memory.
const (
	benchOrdersMax = 1_000_000_000
	benchRoundMax  = 10_000_000
)

type benchViewsFlags struct {
	options viewsbench.Options
	modes   []string
}

func newBenchViews() *command {
	var flags benchViewsFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "views",
		Short: "Measure what materialized views cost a sink",
		Long: `Measure how fast a sink applies changes to customers, orders and items: 70% new orders
with three items, 24% new statuses, 5% deleted orders and 1% customers who move. Each mode
is a sink with the same tables, indexes and rules:

  none      no views
  revenue   a materialized view: sums over two joins, in a few large groups
  summary   a materialized view: an outer join with max and count(DISTINCT), by customer
  refresh   the view of revenue, computed again after each batch (up to two in a round)
  pg_ivm    the view of revenue, kept by the extension pg_ivm, if the server has it

The first orders are written straight into the tables. Then the view is added; fill_ms is
the time for that. In each round, changes are appended to the log, and the modes take
turns to apply them. Only that is timed. Rates and ratios are medians of the rounds. At
the end, each view is compared with its SELECT, and a difference is an error.

On PostgreSQL, none, refresh and pg_ivm try the planner as it is and with nested loops
only, and continue with what was faster. The materialized views get the database as --db
names it.

The heap is the most that was live between SQL statements in a round of its own, less what
was live before the sink was opened. So it has the feed's buffers, but not what the log
stores, nor what the process loads only once. The idle figures are the time from the call
that appends an order until the commit after which readers see it in the view.

Your tables are not touched, as with waltz bench apply. If pg_ivm has to be created in the
database, it is dropped again. A log that --log names must have one partition, and keeps
the changes.`,
		Example: `  waltz bench views --db postgres://app@localhost/app
  waltz bench views --db mysql://app@localhost/app --orders 1000000 --output json
  waltz bench views --db sqlite:///var/tmp/bench.db --modes revenue --profile cpu.prof`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	benchLogFlags(cmd)
	dbFlags(cmd)
	f.StringSliceVar(&flags.modes, "modes", benchModes(), "the modes to run")
	f.IntVar(&flags.options.Orders, "orders", 100_000, "number of orders at the beginning")
	f.IntVar(&flags.options.Batch, "batch", 1000, "number of transactions in a batch")
	f.IntVar(&flags.options.Batches, "batches", 10, "number of timed batches in a round")
	f.IntVar(&flags.options.Rounds, "rounds", 5, "number of rounds")
	f.IntVar(&flags.options.Idle, "idle", 200, "number of transactions to measure on the idle log; 0 skips this part")
	f.StringVar(&flags.options.Profile, "profile", "", "write a CPU profile of this process during the timed rounds to this file")
	return cmd
}

func benchModes() []string {
	return xslices.Map(viewsbench.Modes(), func(m viewsbench.Mode) string { return string(m) })
}

func checkBenchViews(o viewsbench.Options, modes []string) error {
	unknown := func(m string) bool { return !slices.Contains(benchModes(), m) }
	switch {
	case len(modes) == 0 || slices.ContainsFunc(modes, unknown):
		return usagef("--modes %q: want one or more of %s", strings.Join(modes, ","), strings.Join(benchModes(), ","))
	case o.Orders < 1 || o.Orders > benchOrdersMax:
		return usagef("--orders %d: want 1 to %d", o.Orders, benchOrdersMax)
	case o.Batch < 1:
		return usagef("--batch %d: want 1 or more", o.Batch)
	case o.Batches < 1:
		return usagef("--batches %d: want 1 or more", o.Batches)
	case o.Batches > benchRoundMax/o.Batch:
		return usagef("--batch %d --batches %d: want at most %d transactions in a round", o.Batch, o.Batches, benchRoundMax)
	case o.Rounds < 1:
		return usagef("--rounds %d: want 1 or more", o.Rounds)
	case o.Idle < 0 || o.Idle > benchRoundMax:
		return usagef("--idle %d: want 0 to %d", o.Idle, benchRoundMax)
	}
	return nil
}

func (flags *benchViewsFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	o := flags.options
	if err := checkBenchViews(o, flags.modes); err != nil {
		return err
	}
	o.Modes = xslices.Map(flags.modes, func(m string) viewsbench.Mode { return viewsbench.Mode(m) })
	o.Database = cmd.db
	if err := connectDB(ctx, cmd.stderr, o.Database); err != nil {
		return err
	}
	o.Progress = func(what string) { fmt.Fprintln(cmd.stderr, what) }
	return onBenchLog(ctx, cmd, os.TempDir(), 1, func(c *waltz.Client) error {
		o.Client = c
		f, err := viewsbench.Run(ctx, o)
		if err != nil {
			return err
		}
		return printResult(cmd, f, func(w io.Writer) error { return printViews(w, f) })
	})
}

func printViews(stdout io.Writer, f viewsbench.Figures) error {
	measured := func(x float64, digits int) string {
		if x == 0 {
			return "-"
		}
		return strconv.FormatFloat(x, 'f', digits, 64)
	}
	w := newTable(stdout)
	fmt.Fprintln(w, "MODE\tTX_PER_SEC\tTO_NONE\tTO_PG_IVM\tMEAN_BATCH\tFILL_MS\tHEAP_MIB\tIDLE_P50_MS\tIDLE_P99_MS\tPLANNER")
	for _, r := range f.Modes {
		fmt.Fprintf(w, "%s\t%.0f\t%s\t%s\t%.0f\t%s\t%.1f\t%s\t%s\t%s\n", r.Mode, r.PerSec, measured(r.ToNone, 3), measured(r.ToPgIVM, 3), r.MeanBatch,
			measured(r.Fill, 0), float64(r.Heap)/(1<<20), measured(r.IdleP50, 2), measured(r.IdleP99, 2), cmp.Or(r.Planner, "-"))
	}
	for _, o := range f.LeftOut {
		fmt.Fprintf(w, "%s was left out: %s\n", o.Mode, o.Reason)
	}
	return w.Flush()
}
