package main

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

func newLogTail() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tail",
		Short: "Print transactions of one partition as they are committed",
		Example: `  waltz log tail --log waltz://127.0.0.1:7171 --partition 0
  waltz log tail --log waltz://127.0.0.1:7171 --from 0 --header ordered,10 --count 5 --output json`,
		Args: cobra.NoArgs,
		RunE: runLogTail,
	}
	logFlags(cmd)
	partitionFlag(cmd)
	f := cmd.Flags()
	f.Int64("from", 0, "first transaction ID (default: the next one that is committed)")
	f.Int("count", 0, "stop after this many transactions (default: run until Ctrl-C)")
	f.StringSlice("header", nil, "print only transactions of these kinds: names, or headers as numbers")
	f.Bool("headers-only", false, "print the transactions without their data")
	return cmd
}

const tailBatch = 1024 // most transactions that are taken from the feed at once

func runLogTail(cmd *cobra.Command, _ []string) error {
	o, err := tailOptions(cmd)
	if err != nil {
		return err
	}
	var names []string
	if o.Headers, names, err = tailHeaders(cmd); err != nil {
		return err
	}
	return onLog(cmd, func(c *waltz.Client) error {
		if !cmd.Flags().Changed("from") {
			ctx, cancel := withTimeout(cmd)
			defer cancel()
			mark, err := c.HighWaterMark(ctx, o.Partition)
			if err != nil {
				return err
			}
			o.From = mark + 1
		}
		kinds := newKindNames(cmd, c)
		kinds.warnOfUnknown(names)
		return tail(cmd, c, o, kinds)
	})
}

// tailHeaders returns the headers that --header chooses, and the names among its values.
func tailHeaders(cmd *cobra.Command) (headers []waltz.Header, names []string, err error) {
	texts, err := cmd.Flags().GetStringSlice("header")
	if err != nil {
		return nil, nil, err
	}
	if len(texts) == 0 && cmd.Flags().Changed("header") {
		texts = []string{""} // an unset variable in a script must not choose everything
	}
	for _, text := range texts {
		h, name, err := headerArgument(text)
		if err != nil {
			return nil, nil, err
		}
		if headers = append(headers, h); name != "" {
			names = append(names, name)
		}
	}
	return headers, names, nil
}

func tailOptions(cmd *cobra.Command) (o waltz.SubscribeOptions, err error) {
	f := cmd.Flags()
	if o.Partition, err = partition(cmd); err != nil {
		return o, err
	}
	if o.HeadersOnly, err = f.GetBool("headers-only"); err != nil {
		return o, err
	}
	from, err := f.GetInt64("from")
	if err != nil {
		return o, err
	}
	if from < 0 {
		return o, usagef("--from %d: transaction IDs start at 0", from)
	}
	o.From = waltz.ID(from)
	return o, nil
}

func tail(cmd *cobra.Command, c *waltz.Client, o waltz.SubscribeOptions, kinds *kindNames) error {
	count, err := cmd.Flags().GetInt("count")
	if err != nil {
		return err
	}
	out, err := newRecordPrinter(cmd, o.Partition, kinds)
	if err != nil {
		return err
	}
	feed, err := c.Subscribe(cmd.Context(), o)
	if err != nil {
		return err
	}
	err = printFeed(cmd.Context(), feed, out, o.Headers, count)
	if cmd.Context().Err() != nil {
		err = nil // an interrupt is the normal end of tail
	}
	return errors.Join(err, feed.Close(), out.close())
}

// printFeed prints the transactions of a feed. If count is above 0, it stops after count
// transactions.
func printFeed(ctx context.Context, feed *waltz.Subscription, out *recordPrinter, headers []waltz.Header, count int) error {
	for {
		batch, err := feed.Next(ctx, tailBatch)
		if err != nil {
			return err
		}
		for _, tx := range batch.Transactions {
			if len(headers) > 0 && !slices.Contains(headers, tx.Header) {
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
