package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/admin"
)

type clusterRecoverFlags struct {
	options   admin.Recover
	partition string
}

func newClusterRecover() *command {
	var flags clusterRecoverFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "force-recover",
		Short: "Give up a majority of replicas that is permanently lost, and continue with the rest",
		Long: `Use this command only if the disks of a majority of a partition's replicas are destroyed.
If the storage nodes are only out of reach, wait for them. Otherwise you lose the
transactions that only they have, even if those were acknowledged.

The command asks the storage nodes for their state. It prints which replica it would keep,
and what may be lost. It changes nothing without --accept-data-loss, and it refuses while
a majority answers. The partition then continues with one replica: the one that has the
most, or the one that --keep names.

A replica counts as lost if its machine says that no storage node runs there, or if it was
wiped, reset or removed. If a storage node gives no answer at all, it may still have its
data, and the command refuses. If its disk is destroyed, name the storage node with
--lost.

Afterwards, give the partition new replicas (waltz cluster rebalance), and rebuild the
views that had applied transactions that are lost now. waltz cluster status shows from
then on what was given up.`,
		Example: `  waltz cluster force-recover --server 10.0.0.1:7171 --partition 3
  waltz cluster force-recover --server 10.0.0.1:7171 --partition 3 --accept-data-loss`,
		Args: cobra.NoArgs,
	})
	operatorFlags(cmd)
	cmd.Flags().StringVar(&flags.partition, "partition", "", "partition, from 0")
	cmd.Flags().BoolVar(&flags.options.Accept, "accept-data-loss", false, "do it, although transactions may be lost")
	cmd.Flags().StringVar(&flags.options.Keep, "keep", "", "storage node whose replica to keep (default: the one that has the most)")
	cmd.Flags().StringSliceVar(&flags.options.Lost, "lost", nil, "storage nodes that give no answer and whose disks are destroyed, s1,s2,...")
	need(cmd, "partition")
	return cmd
}

// recovered is what force-recover prints.
type recovered struct {
	Partition int             `json:"partition"`
	Done      bool            `json:"done"`
	Kept      string          `json:"kept"`
	Last      int64           `json:"last"`
	LastStamp int64           `json:"last_stamp"`
	Installed int64           `json:"installed"`
	Opened    int64           `json:"opened"`
	Session   int64           `json:"session"`
	Gone      []string        `json:"gone"`
	Losses    []string        `json:"losses"`
	Replicas  []admin.Replica `json:"replicas"`
}

func (flags *clusterRecoverFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	p, err := neededPartition(flags.partition)
	if err != nil {
		return err
	}
	how := flags.options
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		r, err := o.ForceRecover(ctx, p, how)
		if r.Recovery.Kept == "" {
			return err
		}
		if err != nil && !how.Accept {
			err = fmt.Errorf("%w: --accept-data-loss", err)
		}
		return errors.Join(err, printRecovery(cmd, r))
	})
}

func printRecovery(cmd *invocation, r admin.Report) error {
	is := r.Recovery
	if cmd.wantsJSON() {
		return printObject(cmd, recovered{
			int(r.Partition), r.Done, is.Kept, int64(is.Last), int64(is.LastStamp), int64(is.Installed), int64(is.Opened), int64(is.Session), is.Gone, r.Losses, r.Replicas,
		})
	}
	out, would := cmd.stdout, "would keep"
	if r.Done {
		would = "keeps"
	}
	fmt.Fprintf(out, "partition %d %s the replica of storage %s: it ends at %d (stamp %d, installed session %d; session %d was open last)\n",
		r.Partition, would, is.Kept, is.Last, is.LastStamp, is.Installed, is.Opened)
	for _, one := range r.Replicas {
		problem := ""
		if one.Problem != "" {
			problem = "; " + one.Problem
		}
		if !one.Known {
			fmt.Fprintf(out, "  %s (%s): no answer%s\n", one.Storage, one.Role, problem)
			continue
		}
		fmt.Fprintf(out, "  %s (%s): last %d, installed %d%s\n", one.Storage, one.Role, one.Last, one.Installed, problem)
	}
	for _, loss := range r.Losses {
		fmt.Fprintln(out, "-", loss)
	}
	return nil
}
