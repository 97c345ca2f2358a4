package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

type logReadFlags struct {
	rangeFlags
	row string
}

func newLogRead() *command {
	var flags logReadFlags
	cmd := newCommand(flags.runLogRead, &cobra.Command{
		Use:   "read",
		Short: "Print committed transactions of one partition, or the history of a row",
		Long: `Print committed transactions of one partition. If the name of a kind was declared, the
table shows it instead of the header, and JSON has it as "kind". A transaction that was
declared void has the word VOID before its data, and "void": true in JSON. With
--output json, "void_reason" says why.

--row prints the history of one row: the transactions that have taken its lock to change
it. The command searches all partitions, unless you name one. Write TABLE:KEY, or the
name of the locks if that is not the table's. Join the parts of a compound key with /,
and within such a part write %2F for / and %25 for %.

` + linesHelp,
		Example: `  waltz log read --log waltz://127.0.0.1:7171 --partition 0 --from 100 --to 199
  waltz log read --log waltz://127.0.0.1:7171 --row accounts:42
  waltz log read --log waltz://127.0.0.1:7171 --row seats:hamlet/A1 --output json
  waltz log read --log file:///var/tmp/waltz --kind ordered,paid --output jsonl`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	partitionFlag(cmd)
	flags.addRangeFlags(cmd)
	cmd.Flags().StringVar(&flags.row, "row", "", "only the transactions that have changed this row, as TABLE:KEY")
	linesFormat(cmd)
	return cmd
}

func (flags *logReadFlags) runLogRead(ctx context.Context, cmd *invocation, _ []string) error {
	p, err := partition(cmd)
	if err != nil {
		return err
	}
	first, last, err := flags.readRange(cmd)
	if err != nil {
		return err
	}
	filter, err := flags.newKindFilter(cmd)
	if err != nil {
		return err
	}
	if cmd.given("row") {
		return printHistory(ctx, cmd, flags.row, first, last, filter)
	}
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		return printRange(ctx, cmd, c, p, first, last, filter)
	})
}

// rangeFlags choose the transactions that are read.
type rangeFlags struct {
	kindFlags
	from int64
	to   int64
}

func (flags *rangeFlags) addRangeFlags(cmd *command) {
	cmd.Flags().Int64Var(&flags.from, "from", 0, "first transaction ID (default: the first one that the log has)")
	cmd.Flags().Int64Var(&flags.to, "to", -1, "last transaction ID (default: the high-water mark)")
	flags.addKindFilterFlag(cmd)
}

// readRange returns the range of transactions that --from and --to name.
func (flags *rangeFlags) readRange(cmd *invocation) (first, last waltz.ID, err error) {
	to := flags.to
	if !cmd.given("to") {
		to = math.MaxInt64
	}
	if flags.from < 0 || to < flags.from {
		return 0, 0, usagef("--from %d --to %d: want 0 <= from <= to", flags.from, to)
	}
	return waltz.ID(flags.from), waltz.ID(to), nil
}

func printRange(ctx context.Context, cmd *invocation, c *waltz.Client, p waltz.Partition, first, last waltz.ID, filter kindFilter) error {
	kinds := newKindNames(ctx, cmd, c, filter.names...)
	out, err := newRecordPrinter(cmd, p, kinds)
	if err != nil {
		return err
	}
	if out.voids, err = kinds.voids(c, p, first); err != nil {
		return err
	}
	if err := readEach(ctx, cmd, c, p, first, last, filter.only(out.print)); err != nil {
		return err
	}
	return out.close()
}

// readEach calls take with each transaction of a range, up to the high-water mark. Without --from,
// it begins with the first one that the log has.
func readEach(ctx context.Context, cmd *invocation, c *waltz.Client, p waltz.Partition, first, last waltz.ID, take func(waltz.Committed) error) error {
	for tried := waltz.None; ; tried = first {
		limited, cancel := cmd.withTimeout(ctx)
		bounds, err := c.Bounds(limited, p)
		cancel()
		if err != nil {
			return err
		}
		// The log may discard more before the read begins. Then the beginning is chosen again.
		movable := !cmd.given("from") && bounds.First <= last
		if movable {
			first = bounds.First
		}
		for tx, readErr := range readWithin(ctx, cmd, c, p, first, min(last, bounds.HighWaterMark)) {
			if err = readErr; err != nil {
				break
			}
			movable = false
			if err := take(tx); err != nil {
				return err
			}
		}
		if !movable || first == tried || !errors.Is(err, waltz.ErrTrimmed) {
			return err
		}
	}
}

// readWithin is Client.Read, but gives up if the next transaction takes longer than --timeout.
func readWithin(ctx context.Context, cmd *invocation, c *waltz.Client, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error] {
	return func(yield func(waltz.Committed, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		late := time.AfterFunc(cmd.timeout, cancel)
		defer late.Stop()
		for tx, err := range c.Read(ctx, p, first, last) {
			if !late.Stop() && err != nil {
				err = fmt.Errorf("gave up after --timeout %s: %s", cmd.timeout, strings.Replace(err.Error(), context.Canceled.Error(), "no answer", 1))
			}
			if !yield(tx, err) {
				return
			}
			late.Reset(cmd.timeout)
		}
	}
}
