package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/waltz"
)

// printHistory prints the transactions of a range that have changed a row. Only the application knows the
// row's partition, so all are searched.
func printHistory(ctx context.Context, cmd *invocation, row string, first, last waltz.ID, filter kindFilter) error {
	locks, err := notation.Row(row)
	if err != nil {
		return usagef("--row %v", err)
	}
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		partitions := partset.All(c.Partitions())
		if cmd.given("partition") {
			partitions = []waltz.Partition{waltz.Partition(cmd.partition)}
		}
		kinds := newKindNames(ctx, cmd, c, filter.names...)
		out, err := newRecordPrinter(cmd, anyPartition, kinds)
		if err != nil {
			return err
		}
		show, stop := statusLine(ctx, cmd.stderr, "searching")
		defer func() { stop() }()
		take := func(tx waltz.Committed) error {
			if tx.ID%1000 == 0 {
				show(fmt.Sprintf("searching partition %d: at transaction %d", tx.Partition, tx.ID))
			}
			if !filter.chooses(&tx) || !slices.ContainsFunc(locks, tx.Took) {
				return nil
			}
			stop() // both may write to one terminal
			err := out.print(tx)
			show, stop = statusLine(ctx, cmd.stderr, "searching")
			return err
		}
		for _, p := range partitions {
			stop()
			if out.voids, err = kinds.voids(c, p, first); err != nil {
				return err
			}
			show, stop = statusLine(ctx, cmd.stderr, "searching")
			if err := readEach(ctx, cmd, c, p, first, last, take); err != nil {
				return err
			}
		}
		if out.count == 0 {
			warnf(cmd, "no transaction has changed the row %.100q: check the table and the key; rows of followed tables have no locks", row)
		}
		return out.close()
	})
}
