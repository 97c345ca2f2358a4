package berka

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
)

type importFlags struct {
	log, db                 string
	partitions, concurrency int
	allowOverdraft, skipBad bool
	onPoison                string
}

// ImportCommand returns "ledger import".
func ImportCommand() *cobra.Command {
	var f importFlags
	c := &cobra.Command{
		Use:   "import FILE",
		Short: "Import rows in the Berka bank's format",
		Long: `Import the rows of FILE. Each row becomes a transfer between its account and the bank's own
account. If the command was interrupted, run it again: the trans_id is the transfer's key,
so no row is imported twice. The command ends when the view shows all rows.

The rows of one account are imported in the order of the file. Different accounts are
imported at the same time.

The file may have been saved by a spreadsheet. It needs a header with the columns trans_id,
account_id, date, type and amount, in any order.

The whole file is checked first. If a row is malformed, the command prints its line and
imports nothing. With --skip-bad, it skips the malformed rows and counts them.`,
		Example: `  ledger import --log file:///tmp/bank/log --db sqlite:///tmp/bank/view.db --allow-overdraft trans.asc
  ledger import --log waltz://127.0.0.1:7171 --db postgres://bank:secret@127.0.0.1:5432/bank trans.asc`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(c); err != nil {
				return err
			}
			return importFile(c, f, args[0])
		},
	}
	c.Flags().StringVar(&f.log, "log", "", "the log: postgres://user@host/db, file:///abs/dir or waltz://host:port,... (required)")
	command.DatabaseFlag(c, &f.db)
	command.PartitionsFlag(c, &f.partitions)
	c.Flags().IntVar(&f.concurrency, "concurrency", 128, "number of accounts that are imported at the same time")
	c.Flags().BoolVar(&f.allowOverdraft, "allow-overdraft", false, "allow debits that take an account below zero; the transactions are marked as such")
	c.Flags().BoolVar(&f.skipBad, "skip-bad", false, "skip malformed rows and count them")
	command.PolicyFlag(c, &f.onPoison)
	command.OutputFlag(c, "table", "json")
	return c
}

func (f *importFlags) check(c *cobra.Command) error {
	if err := command.Need(c, "log", "db"); err != nil {
		return err
	}
	if err := command.CheckPartitions(c, f.partitions); err != nil {
		return err
	}
	if f.concurrency < 1 || f.concurrency > 10_000 {
		return command.Usagef("--concurrency %d: want 1 to 10,000", f.concurrency)
	}
	return nil
}

// imported is the result. Rows is the sum of Imported and AlreadyDone, without Skipped.
type imported struct {
	Rows        int     `json:"rows"`
	Imported    int64   `json:"imported"`
	AlreadyDone int64   `json:"already_done"`
	Skipped     int     `json:"skipped"`
	Accounts    int     `json:"accounts"`
	Partitions  int     `json:"partitions"`
	Seconds     float64 `json:"seconds"`
	RowsPerSec  float64 `json:"rows_per_sec"`
}

func importFile(c *cobra.Command, f importFlags, file string) error {
	o := service.Options{LogOptions: service.LogOptions{Log: f.log, Partitions: f.partitions}}
	o.Runner = txcontext.Options{InFlightMax: f.concurrency, AttemptsMax: -1}
	var err error
	if o.Logger, err = command.Logger(c); err != nil {
		return err
	}
	if o.Policy, err = command.Policy(f.onPoison); err != nil {
		return err
	}
	o.Ignore = command.Ignore(c)
	rows, skipped, err := readRows(c, f, file)
	if err != nil {
		return err
	}
	if o.Database, err = command.Database(f.db); err != nil {
		return err
	}

	// A server waits for a release that knows a transaction. An import ends, so that its caller notices.
	ctx, stop := context.WithCancelCause(c.Context())
	defer stop(nil)
	o.Changed = view.StopAtWait(stop)

	s, err := service.New(ctx, o)
	if err != nil {
		return err
	}
	began := time.Now()
	i := &importer{Service: s, importFlags: f, stderr: c.ErrOrStderr(), queues: queues(rows)}
	err = s.While(ctx, false, func(ctx context.Context) error { return i.run(ctx, len(rows)) })
	if cause := context.Cause(ctx); errors.Is(cause, applier.ErrOutdated) {
		err = cause
	}
	if err = errors.Join(err, s.Close()); err != nil {
		return err
	}
	r := imported{Rows: len(rows), Imported: i.imported.Load(), AlreadyDone: i.alreadyDone.Load(), Skipped: skipped, Accounts: len(i.queues), Partitions: s.Partitions()}
	r.Seconds = time.Since(began).Seconds()
	r.RowsPerSec = float64(r.Rows) / r.Seconds
	return r.print(c)
}

func (r imported) print(c *cobra.Command) error {
	if command.Output(c) == "json" {
		return command.PrintJSON(c.OutOrStdout(), r)
	}
	return command.PrintFields(c.OutOrStdout(),
		[2]string{"rows", command.Count(r.Rows)},
		[2]string{"imported", command.Count(r.Imported)},
		[2]string{"already done", command.Count(r.AlreadyDone)},
		[2]string{"skipped", command.Count(r.Skipped)},
		[2]string{"accounts", command.Count(r.Accounts)},
		[2]string{"partitions", command.Count(r.Partitions)},
		[2]string{"took", fmt.Sprintf("%.1f s, %s rows/s", r.Seconds, command.Count(int64(r.RowsPerSec)))},
	)
}

// badTold is how many malformed rows are described. The others are only counted.
const badTold = 20

// readRows reads and checks the whole file. It runs before the log or the view is opened.
func readRows(c *cobra.Command, f importFlags, name string) (rows []Row, skipped int, err error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	defer file.Close()
	rows, bad, err := Read(file)
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", name, err)
	}
	for i, b := range bad {
		if i == badTold {
			fmt.Fprintf(c.ErrOrStderr(), "%s: and %s more\n", name, command.Count(len(bad)-i))
			break
		}
		fmt.Fprintf(c.ErrOrStderr(), "%s: %v\n", name, b)
	}
	if len(bad) > 0 && !f.skipBad {
		return nil, 0, fmt.Errorf("%s: %s of %s rows are malformed, the first in line %d: nothing was imported; correct them, or leave them out with --skip-bad",
			name, command.Count(len(bad)), command.Count(len(bad)+len(rows)), bad[0].Line)
	}
	return rows, len(bad), nil
}
