package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

type logTailFlags struct {
	kindFlags
	from        int64
	count       int
	headersOnly bool
}

func newLogTail() *command {
	var flags logTailFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "tail",
		Short: "Print transactions of one partition as they are committed",
		Long: `Print transactions of one partition as they are committed. Those that are void at the
start are marked as in waltz log read. A warning names each one that becomes void later.

` + linesHelp,
		Example: `  waltz log tail --log waltz://127.0.0.1:7171 --partition 0
  waltz log tail --log waltz://127.0.0.1:7171 --from 0 --kind ordered,10 --count 5 --output jsonl`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	partitionFlag(cmd)
	f := cmd.Flags()
	f.Int64Var(&flags.from, "from", 0, "first transaction ID (default: the next one that is committed)")
	f.IntVar(&flags.count, "count", 0, "stop after this many transactions (default: run until Ctrl-C)")
	flags.addKindFilterFlag(cmd)
	linesFormat(cmd)
	f.BoolVar(&flags.headersOnly, "headers-only", false, "print the transactions without their data")
	return cmd
}

const tailBatch = 1024 // most transactions that are taken from the feed at once

func (flags *logTailFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	o, err := flags.tailOptions(cmd)
	if err != nil {
		return err
	}
	filter, err := flags.newKindFilter(cmd)
	if err != nil {
		return err
	}
	if flags.headersOnly {
		o.Headers = []waltz.Header{void.Header}
		o.OmitNone = true
	} else if filter.headers != nil {
		o.Headers = append([]waltz.Header{void.Header}, filter.headers...)
	}
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		if !cmd.given("from") {
			ctx, cancel := cmd.withTimeout(ctx)
			defer cancel()
			mark, err := c.HighWaterMark(ctx, o.Partition)
			if err != nil {
				return err
			}
			o.From = mark + 1
		}
		kinds := newKindNames(ctx, cmd, c, filter.names...)
		return flags.tail(ctx, cmd, c, o, kinds, filter)
	})
}

func (flags *logTailFlags) tailOptions(cmd *invocation) (o waltz.SubscribeOptions, err error) {
	if o.Partition, err = partition(cmd); err != nil {
		return o, err
	}
	if cmd.output == "jsonl" && flags.headersOnly {
		return o, usagef("--output jsonl has the data of each transaction: leave out --headers-only, or use --output json")
	}
	if flags.from < 0 {
		return o, usagef("--from %d: transaction IDs start at 0", flags.from)
	}
	o.From = waltz.ID(flags.from)
	return o, nil
}

func (flags *logTailFlags) tail(ctx context.Context, cmd *invocation, c *waltz.Client, o waltz.SubscribeOptions, kinds *kindNames, filter kindFilter) error {
	out, err := newRecordPrinter(cmd, o.Partition, kinds)
	if err != nil {
		return err
	}
	if out.voids, err = kinds.voids(c, o.Partition, o.From); err != nil {
		return err
	}
	feed, err := c.Subscribe(ctx, o)
	if err != nil {
		return err
	}
	err = printFeed(ctx, cmd, feed, out, filter, flags.count)
	if ctx.Err() != nil {
		err = nil // an interrupt is the normal end of tail
	}
	return errors.Join(err, feed.Close(), out.close())
}

// printFeed prints the transactions of a feed. If count is above 0, it stops after count
// transactions.
func printFeed(ctx context.Context, cmd *invocation, feed *waltz.Subscription, out *recordPrinter, filter kindFilter, count int) error {
	for {
		batch, err := feed.Next(ctx, tailBatch)
		if err != nil {
			return err
		}
		for _, tx := range batch.Transactions {
			if r, valid := void.Parse(&tx); valid && filter.chooses(&waltz.Committed{Header: r.Header}) {
				warnf(cmd, "transaction %d:%d is void: %q", tx.Partition, r.ID, r.Reason)
			}
			if !filter.chooses(&tx) {
				continue
			}
			if err := out.print(tx); err != nil {
				return err
			}
			if out.count == count {
				return nil
			}
		}
	}
}
