package berka

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/service"
)

type importFlags struct {
	concurrency             int
	allowOverdraft, skipBad bool
}

// ImportCommand returns "ledger import".
func ImportCommand() *cobra.Command {
	var where command.Flags
	var f importFlags
	c := &cobra.Command{
		Use:   "import FILE",
		Short: "Import rows in the Berka bank's format",
		Long: `Book each row of FILE as a deposit or withdrawal in CZK, which opens a missing account. Line
1 must name the columns trans_id, account_id, date, type and amount. No row is booked
twice, so after an interruption, run the command again.

Nothing is booked if a row is malformed, has another currency, or has a known trans_id with
other contents, or if the amounts contradict the file's column balance.`,
		Example: "  ledger import --log file:///tmp/bank/log --db sqlite:///tmp/bank/view.db trans.asc",
		Args:    command.Arguments(1, "log", "db"),
		RunE: func(c *cobra.Command, args []string) error {
			if f.concurrency < 1 || f.concurrency > 10_000 {
				return command.Usagef("--concurrency %d: want 1 to 10,000", f.concurrency)
			}
			o, err := where.Options(c)
			if err != nil {
				return err
			}
			return importFile(c, o, f, args[0])
		},
	}
	where.AddService(c)
	c.Flags().IntVar(&f.concurrency, "concurrency", 128, "number of accounts that are imported at the same time")
	c.Flags().BoolVar(&f.allowOverdraft, "allow-overdraft", false, "allow debits beyond an account's limit; their entries say so")
	c.Flags().BoolVar(&f.skipBad, "skip-bad", false, "skip malformed rows; if there are any, the file's balances are not checked")
	command.OutputFlag(c, "table", "json")
	return c
}

func importFile(c *cobra.Command, o service.Options, f importFlags, name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	rows, bad, err := read(file)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, mistake := range bad[:min(len(bad), 20)] {
		fmt.Fprintf(c.ErrOrStderr(), "%s: %v\n", name, mistake)
	}
	if len(bad) > 0 && !f.skipBad {
		return fmt.Errorf("%s: %d of %d rows are malformed, so nothing was imported: correct them, or use --skip-bad", name, len(bad), len(bad)+len(rows))
	}

	// A server waits for a release that knows a transaction. An import ends, so that its caller notices.
	ctx, stop := context.WithCancelCause(c.Context())
	defer stop(nil)
	o.View.Hooks.Changed = func(p applier.PartitionStatus) {
		if p.State == applier.StateWaiting {
			stop(p.Err)
		}
	}
	o.Runner.InFlightMax = f.concurrency
	s, err := service.Open(ctx, o)
	if err != nil {
		return err
	}
	began, partitions := time.Now(), s.Log.Partitions()
	i := &importer{Service: s, importFlags: f, stderr: c.ErrOrStderr(), rows: rows, hasGaps: len(bad) > 0}
	if err := s.While(ctx, i.run); err != nil {
		return err
	}

	imported, seconds := int(i.imported.Load()), time.Since(began).Seconds()
	result := map[string]any{
		"rows": len(rows), "imported": imported, "already_done": len(rows) - imported, "skipped": len(bad),
		"accounts": len(i.accounts), "partitions": partitions, "seconds": seconds, "rows_per_sec": float64(len(rows)) / seconds,
	}
	return command.Print(c, result,
		"rows\t"+command.Count(len(rows)), "imported\t"+command.Count(imported), "already done\t"+command.Count(len(rows)-imported),
		"skipped\t"+command.Count(len(bad)), "accounts\t"+command.Count(len(i.accounts)), fmt.Sprintf("took\t%.1f s", seconds))
}
