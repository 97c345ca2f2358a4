package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/applybench"
	"github.com/waltz-log/waltz/waltz"
)

type benchApplyFlags struct{ options applybench.Options }

func newBenchApply() *command {
	var flags benchApplyFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "apply",
		Short: "Compare appliers with hand-written SQL",
		Long: `Append transfers between accounts to a log, and measure how fast an applier writes them
to the tables of a ledger. There are four cases: handlers for single records or for
batches, and one partition or several. In the same run, hand-written SQL does the same
work, for comparison. It reads the same log, writes to the same tables, and puts up to
5,000 transactions and the high-water mark into one SQL transaction.

by hand      per record                           per batch
PostgreSQL   one pipelined pgx batch              arrays, unnest
MySQL        row by row, arguments in the text    rows of one statement, on duplicate key
SQLite       prepared statements                  rows of one statement

The two take turns for --rounds rounds, and the fastest run of each is reported. Handlers
for single records get only a fifth of --transactions. cpu_us_per_tx is the CPU time of
this process for one transaction. With SQLite, the database is part of this process.

At the end, the command appends transactions one by one to the idle log. idle_applied is
the time from the answer to the append until the view shows the transaction. idle_commit
is the time of one SQL transaction with one statement, committed right afterwards.
idle_beyond is the difference of the two, computed for each pair.

The command does not touch your tables. It works in a schema of its own (PostgreSQL), in
a database of its own (MySQL and MariaDB: the user must be allowed to create one), or in a
folder next to the file (SQLite). The name begins with waltz_bench_, and everything is
dropped at the end. A log that --log names keeps the transfers. Without --log, the command
uses a temporary log.`,
		Example: `  waltz bench apply --db postgres://app@localhost/app
  waltz bench apply --log waltz://127.0.0.1:7171 --db mysql://app:secret@localhost:3306/app --output json
  waltz bench apply --db sqlite:///var/tmp/bench.db --transactions 20000 --partitions 1`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	benchLogFlags(cmd)
	dbFlags(cmd)
	f.IntVar(&flags.options.Partitions, "partitions", 4, "number of partitions in the cases with several")
	f.IntVar(&flags.options.Transactions, "transactions", 50_000, "number of transactions in each case")
	f.IntVar(&flags.options.Rounds, "rounds", 3, "number of times that each case is measured")
	f.IntVar(&flags.options.Idle, "idle", 200, "number of transactions on the idle log; 0 skips this part")
	f.StringVar(&cmd.process.profile, "profile", "", "write a CPU profile of this process to this file; the label keys is waltz_keys for the applier, and hand_keys for the hand-written SQL")
	return cmd
}

func (flags *benchApplyFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	o := flags.options
	o.Database = cmd.db
	if err := connectDB(ctx, cmd.stderr, o.Database); err != nil {
		return err
	}
	if err := o.Check(); err != nil {
		return usagef("%w", err)
	}
	o.Logger = cmd.logger
	o.Progress = func(what string) { fmt.Fprintln(cmd.stderr, what) }
	return onBenchLog(ctx, cmd, os.TempDir(), o.Partitions, func(c *waltz.Client) error {
		o.Client = c
		if _, err := benchPartitions(c, o.Partitions); err != nil {
			return err
		}
		var f applybench.Figures
		err := bench.Profile(cmd.process.profile, func() (err error) {
			f, err = applybench.Run(ctx, o)
			return err
		})
		if err != nil {
			return err
		}
		return printApply(cmd, f)
	})
}

// figure is one value with its name in JSON.
type figure struct {
	name  string
	value any
}

// figures is a JSON object whose keys are known only at run time. It keeps their order.
type figures []figure

// MarshalJSON implements json.Marshaler.
func (f figures) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	for i, x := range f {
		b.WriteByte("{,"[min(i, 1)])
		value, err := json.Marshal(x.value)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(&b, "%q:%s", x.name, value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

func printApply(cmd *invocation, f applybench.Figures) error {
	if cmd.wantsJSON() {
		return printObject(cmd, applyFigures(f))
	}
	w := newTable(cmd.stdout)
	fmt.Fprintln(w, "HANDLERS\tPARTITIONS\tTRANSACTIONS\tTX_PER_SEC\tHAND_TX_PER_SEC\tRATIO\tCPU_US_PER_TX\tHAND_CPU_US_PER_TX")
	for _, c := range f.Cases {
		fmt.Fprintf(w, "%s\t%d\t%d\t%.0f\t%.0f\t%.2f\t%.1f\t%.1f\n", c.Way, c.Partitions, c.Transactions, c.View.PerSec, c.Hand.PerSec, c.Ratio(), c.View.CPU, c.Hand.CPU)
	}
	if err := w.Flush(); err != nil || f.Idle == nil {
		return err
	}
	fmt.Fprintln(w)
	for _, x := range idleFigures(f.Idle) {
		fmt.Fprintf(w, "%s\t%s\n", x.name, fieldText(x.value))
	}
	return w.Flush()
}

func applyFigures(f applybench.Figures) figures {
	all := figures{{"database", f.Database}}
	for _, c := range f.Cases {
		prefix := fmt.Sprintf("%s_partitions_%d_", c.Way, c.Partitions)
		all = append(
			all, figure{prefix + "transactions", c.Transactions},
			figure{prefix + "tx_per_sec", c.View.PerSec}, figure{prefix + "hand_tx_per_sec", c.Hand.PerSec}, figure{prefix + "ratio", c.Ratio()},
			figure{prefix + "cpu_us_per_tx", c.View.CPU}, figure{prefix + "hand_cpu_us_per_tx", c.Hand.CPU},
		)
	}
	if f.Idle != nil {
		all = append(all, idleFigures(f.Idle)...)
	}
	return all
}

func idleFigures(i *applybench.Idle) figures {
	return figures{
		{"idle_applied_p50_ms", bench.Millis(i.AppliedP50)},
		{"idle_applied_p99_ms", bench.Millis(i.AppliedP99)},
		{"idle_commit_p50_ms", bench.Millis(i.CommitP50)},
		{"idle_commit_p99_ms", bench.Millis(i.CommitP99)},
		{"idle_beyond_p50_ms", bench.Millis(i.BeyondP50)},
		{"idle_beyond_p99_ms", bench.Millis(i.BeyondP99)},
	}
}
