package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
)

type clusterPreferFlags struct {
	partition string
	to        string
	undo      bool
	wait      bool
}

func newClusterPrefer() *command {
	var flags clusterPreferFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "prefer",
		Short: "Choose the server that owns a partition",
		Long: `Choose the servers that own a partition, in order. It moves to the first that can serve
it, or else to any other server. Clients notice only a short pause. A server that was
unreachable gets it back after answering for 3 s, or up to 30 s after repeated failures.

Use a list only when all servers are upgraded: an older release keeps only the first name.
The choice holds until you make another one, or take it back with --undo. Then the
partition stays where it is, unless another server has fewer. To choose the storage nodes
of a partition, use waltz cluster move.

With --wait, the command waits until the first choice serves. With --partition all, it
prints one result for each partition.`,
		Example: `  waltz cluster prefer --zk 10.0.0.1:2181 --partition 3 --to server-2 --wait
  waltz cluster prefer --zk 10.0.0.1:2181 --partition all --to server-1,server-2
  waltz cluster prefer --zk 10.0.0.1:2181 --partition 3 --undo`,
		Args: cobra.NoArgs,
	})
	operatorFlags(cmd)
	cmd.Flags().StringVar(&flags.partition, "partition", "", "partition, from 0, or all")
	cmd.Flags().StringVar(&flags.to, "to", "", "names of servers, with commas, the first choice first")
	cmd.Flags().BoolVar(&flags.undo, "undo", false, "let the partition be on any server again")
	cmd.Flags().BoolVar(&flags.wait, "wait", false, "wait until the server serves the partition")
	need(cmd, "partition")
	return cmd
}

// preferred is what prefer prints.
type preferred struct {
	Partition int    `json:"partition"`
	Prefer    string `json:"prefer"`
	Server    string `json:"server"` // that serves the partition now
}

func (flags *clusterPreferFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	p := admin.AllPartitions
	var chosen []txn.Partition // none stands for all
	if flags.partition != "all" {
		var err error
		if p, err = neededPartition(flags.partition); err != nil {
			return usagef("%v, or all", err)
		}
		chosen = append(chosen, p)
	}
	if (flags.to == "") != flags.undo {
		return usagef("%s needs either --to or --undo; see %[1]s --help", cmd.path)
	}
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		if err := o.Prefer(ctx, p, flags.to); err != nil {
			return err
		}
		results, err := flags.await(ctx, o, chosen)
		if err != nil {
			return err
		}
		for _, result := range results {
			if err := printObject(cmd, result); err != nil {
				return err
			}
		}
		return nil
	})
}

// await returns the servers of partitions. With --wait, it returns when the first choice serves them all.
func (flags *clusterPreferFlags) await(ctx context.Context, o admin.Operator, partitions []txn.Partition) ([]preferred, error) {
	first, _, _ := strings.Cut(flags.to, ",")
	state := "the preference is stored, and each partition moves by itself"
	for {
		s, err := o.Status(ctx, partitions)
		if err != nil && flags.wait && outOfTime(ctx) {
			return nil, fmt.Errorf("%w: %s", context.Cause(ctx), state)
		}
		if err != nil {
			return nil, err
		}
		var results []preferred
		for _, p := range s.States {
			result := preferred{Partition: int(p.Partition), Prefer: first}
			if p.Leader != nil && p.Leader.Open {
				result.Server = p.Leader.Server
			}
			results = append(results, result)
		}

		i := slices.IndexFunc(results, func(r preferred) bool { return r.Server != first })
		if i < 0 || !flags.wait || flags.undo {
			return results, nil
		}

		state = fmt.Sprintf("partition %d is still on server %s; it moves by itself", results[i].Partition, orDash(results[i].Server))
		if retry.Sleep(ctx, rebalancePoll) != nil {
			return nil, fmt.Errorf("%w: %s", context.Cause(ctx), state)
		}
	}
}
