package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/admin"
)

type clusterUpdateFlags struct {
	options    admin.Update
	partitions []int32
}

func newClusterUpdate() *command {
	var flags clusterUpdateFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "update-metadata",
		Short: "Update metadata that is older than the storage nodes",
		Long: `Update metadata that is older than the storage nodes. It came from a backup, or it is a
copy that another server has worked with since. Such metadata may name the wrong replicas,
so no partition is opened with it, and waltz cluster status says so.

The command asks all storage nodes of the cluster and writes the metadata from their
answers. All of them must answer, because any of them may have transactions that no other
has. If the disk of a storage node is destroyed, name the storage node with --lost. If
transactions may be lost, the command says which, and changes nothing without
--accept-data-loss. Partitions whose metadata is up to date stay as they are.

If the cluster got new storage nodes after the backup was made, add them first (waltz
cluster storage add). Never let two servers work on copies of one cluster's metadata.
If there is no copy of the metadata, use waltz cluster rebuild-metadata.`,
		Example: `  waltz cluster update-metadata --server 10.0.0.1:7171
  waltz cluster update-metadata --server 10.0.0.1:7171 --lost s3 --accept-data-loss`,
		Args: cobra.NoArgs,
	})
	operatorFlags(cmd)
	cmd.Flags().Int32SliceVar(&flags.partitions, "partition", nil, "partitions to update, from 0 (default: all)")
	cmd.Flags().BoolVar(&flags.options.Accept, "accept-data-loss", false, "do it also where transactions may be lost")
	cmd.Flags().StringSliceVar(&flags.options.Lost, "lost", nil, "storage nodes that give no answer and whose disks are destroyed, s1,s2,...")
	return cmd
}

func (flags *clusterUpdateFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	how := flags.options
	how.Partitions = wantedPartitions(flags.partitions)
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		all, err := o.UpdateMetadata(ctx, how)
		if err != nil && len(all) == 0 {
			return err
		}
		if err != nil && !how.Accept {
			err = fmt.Errorf("%w: --accept-data-loss", err)
		}
		result := updated{all}
		return errors.Join(err, printResult(cmd, result, result.print))
	})
}

// wantedPartitions returns the partitions that --partition names. If it returns none, the
// command is for all partitions.
func wantedPartitions(wanted []int32) []txn.Partition { return xslices.Integers[txn.Partition](wanted) }

// updated is what update-metadata prints.
type updated struct {
	Partitions []admin.Updated `json:"partitions"`
}

func (u updated) print(out io.Writer) error {
	if len(u.Partitions) == 0 {
		fmt.Fprintln(out, "the metadata is up to date: nothing was changed")
	}
	for _, one := range u.Partitions {
		if one.Done {
			fmt.Fprintf(out, "partition %d: up to date; it goes on after transaction %d with the replicas of %s\n", one.Partition, one.Last, names(one.Members))
		} else {
			fmt.Fprintf(out, "partition %d: not changed, it would go on after transaction %d\n", one.Partition, one.Last)
		}
		for _, loss := range one.Losses {
			fmt.Fprintln(out, "-", loss)
		}
	}
	return nil
}
