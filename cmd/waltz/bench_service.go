package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/transferbench"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/waltz"
)

type benchServiceFlags struct {
	options transferbench.Options
	cases   []string
	way     string
}

func newBenchService() *command {
	var flags benchServiceFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "service",
		Short: "Compare a service with well-written SQL on PostgreSQL",
		Long: `Make transfers between accounts, with a service and with a function in PostgreSQL that
takes one round trip. A transfer has an idempotency key, must not overdraw the payer,
adds a row and changes two balances. Both sync it to disk before they answer. A rate
includes the time until the tables show every transfer, and every balance is checked.
The two take turns, and the medians are reported.

The cases, with 64 callers:

  spread    10,000 accounts
  crowded   100 accounts
  hot       10,000 accounts, and one of them pays all
  large     200,000 accounts, ten times as many as the service may keep in memory
  single    10,000 accounts, and only one caller

The service keeps its tables as the README teaches. With --way changes or updates, it has
its own SQL, and service.Changes or service.Updates.

Your tables are not touched. A log that --log names keeps the transfers.`,
		Example: `  waltz bench service --db postgres://app@localhost/app
  waltz bench service --db postgres://app@localhost/app --cases hot --instances 2 --output json`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	dbFlags(cmd)
	disposableFlags(cmd)
	f.StringVar(&cmd.log, "log", "", "address of the log: zk://host:port,.../path or waltz://host:port,... (default: a temporary log in this process)")
	f.StringVar(&flags.options.Dir, "dir", os.TempDir(), "folder for the temporary log")
	f.StringSliceVar(&flags.cases, "cases", []string{"spread", "crowded", "hot"}, "the loads to measure")
	f.StringVar(&flags.way, "way", string(transferbench.Tables), "how the service is written: tables, changes or updates")
	f.IntVar(&flags.options.Instances, "instances", 1, "number of instances of the service, all in this process")
	f.DurationVar(&flags.options.Duration, "duration", 3*time.Second, "duration of one run, after a warm-up of a quarter of it")
	f.IntVar(&flags.options.Rounds, "rounds", 3, "number of runs of each kind")
	f.StringVar(&cmd.process.profile, "profile", "", "write a CPU profile of this process to this file")
	return cmd
}

// serviceCase is a row of the result.
type serviceCase struct {
	Case      string  `json:"case"`
	PerSec    float64 `json:"tx_per_sec"`
	SQLPerSec float64 `json:"sql_tx_per_sec"`
	Ratio     float64 `json:"ratio"`
	Mean      float64 `json:"mean_ms"`
	P99       float64 `json:"p99_ms"`
	SQLP99    float64 `json:"sql_p99_ms"`
}

// benchInstancesMax keeps the connections of all instances within what PostgreSQL allows by default.
const benchInstancesMax = 4

func checkBenchService(o transferbench.Options, cases []string, way transferbench.Way) error {
	switch {
	case len(cases) == 0 || slices.ContainsFunc(cases, func(name string) bool { return transferbench.Cases[name].Callers == 0 }):
		return usagef("--cases %q: want one or more of spread, crowded, hot, large and single", strings.Join(cases, ","))
	case !way.Valid():
		return usagef("--way %q: want tables, changes or updates", way)
	case o.Instances < 1 || o.Instances > benchInstancesMax:
		return usagef("--instances %d: want 1 to %d", o.Instances, benchInstancesMax)
	case o.Duration <= 0:
		return usagef("--duration %s: want a time above 0", o.Duration)
	case o.Rounds < 1:
		return usagef("--rounds %d: want 1 or more", o.Rounds)
	}
	return nil
}

func (flags *benchServiceFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	o := flags.options
	o.Schemes = []waltz.Scheme{zk.NewScheme(zk.Options{}), embedded.Scheme}
	way := transferbench.Way(flags.way)
	if err := checkBenchService(o, flags.cases, way); err != nil {
		return err
	}
	o.Database = cmd.db
	if err := connectDB(ctx, cmd.stderr, o.Database); err != nil {
		return err
	}
	o.Log = cmd.log
	if o.Log != "" {
		c, err := waltz.Dial(ctx, o.Log, waltz.Options{Schemes: o.Schemes})
		if err != nil {
			return err
		}
		if err := errors.Join(checkDisposable(ctx, cmd, c), c.Close()); err != nil {
			return err
		}
	}
	var rows []serviceCase
	err := bench.Profile(cmd.process.profile, func() error {
		for _, name := range flags.cases {
			o.Progress = func(round string) { fmt.Fprintf(cmd.stderr, "%s: %s\n", name, round) }
			r, err := transferbench.Run(ctx, o, transferbench.Cases[name], way)
			if err != nil {
				return err
			}
			ours, sql := r[way], r[transferbench.SQL]
			rows = append(rows, serviceCase{name, ours.PerSec, sql.PerSec, ours.PerSec / sql.PerSec, bench.Millis(ours.Mean), bench.Millis(ours.P99), bench.Millis(sql.P99)})
		}
		return nil
	})
	if err != nil {
		return err
	}
	if cmd.wantsJSON() {
		return printObject(cmd, map[string]any{"way": way, "instances": o.Instances, "cases": rows})
	}
	w := newTable(cmd.stdout)
	fmt.Fprintln(w, "CASE\tTX_PER_SEC\tSQL_TX_PER_SEC\tRATIO\tMEAN_MS\tP99_MS\tSQL_P99_MS")
	for _, r := range rows {
		fmt.Fprintf(w, "%s\t%.0f\t%.0f\t%.2f\t%.1f\t%.1f\t%.1f\n", r.Case, r.PerSec, r.SQLPerSec, r.Ratio, r.Mean, r.P99, r.SQLP99)
	}
	return w.Flush()
}
