package main

import (
	"context"
	"fmt"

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
		Long: `Choose the server that owns a partition, as long as that server is running. The partition
moves there in a moment, and clients notice nothing but a short pause. While the server is
unreachable, another one has the partition.

The choice holds until you make another one, or take it back with --undo. Then the
partition stays where it is, unless another server has fewer. To choose the storage nodes
of a partition, use waltz cluster move.

With --wait, the command waits until the server serves the partition.`,
		Example: `  waltz cluster prefer --zk 10.0.0.1:2181 --partition 3 --to server-2 --wait
  waltz cluster prefer --zk 10.0.0.1:2181 --partition 3 --undo`,
		Args: cobra.NoArgs,
	})
	operatorFlags(cmd)
	cmd.Flags().StringVar(&flags.partition, "partition", "", "partition, from 0")
	cmd.Flags().StringVar(&flags.to, "to", "", "name of the server")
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
	p, err := neededPartition(flags.partition)
	if err != nil {
		return err
	}
	if (flags.to == "") != flags.undo {
		return usagef("%s needs either --to or --undo; see %[1]s --help", cmd.path)
	}
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		if err := o.Prefer(ctx, p, flags.to); err != nil {
			return err
		}
		server, err := serverOf(ctx, o, p)
		for ; err == nil && flags.wait && !flags.undo && server != flags.to; server, err = serverOf(ctx, o, p) {
			if retry.Sleep(ctx, rebalancePoll) != nil {
				return fmt.Errorf("%w: partition %d is still on server %s; it moves by itself", context.Cause(ctx), p, orDash(server))
			}
		}
		if err != nil {
			return err
		}
		return printObject(cmd, preferred{int(p), flags.to, server})
	})
}

// serverOf returns the server that serves a partition, or "" if none does now.
func serverOf(ctx context.Context, o admin.Operator, p txn.Partition) (string, error) {
	s, err := o.Status(ctx, []txn.Partition{p})
	if err != nil || s.States[0].Leader == nil || !s.States[0].Leader.Open {
		return "", err
	}
	return s.States[0].Leader.Server, nil
}
