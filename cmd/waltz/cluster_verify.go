package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
)

type clusterVerifyFlags struct{ partitions []int32 }

func newClusterVerify() *command {
	var flags clusterVerifyFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "verify",
		Short: "Check that everything in a cluster agrees, down to the bytes of the replicas",
		Long: `Check that everything in a cluster agrees, and change nothing. Appends may continue. The
command

- looks for everything that waltz cluster status shows,
- checks that each partition is open on the server that it is assigned to,
- reads all committed transactions on all replicas, and compares their bytes. What was
  trimmed is only in the archive, which waltz backup verify checks.

The last step reads the whole log from all disks, so it can take long. On a terminal,
the command shows how far it is. Each finding has a line that says what to do.

The exit code is 1 if there is a finding.`,
		Example: `  waltz cluster verify --zk 10.0.0.1:2181
  waltz cluster verify --server 10.0.0.1:7171 --partition 3 --output json`,
		Args: cobra.NoArgs,
	})
	operatorFlagsFor(cmd, verifyMax)
	cmd.Flags().Int32SliceVar(&flags.partitions, "partition", nil, "partitions to verify, from 0 (default: all)")
	return cmd
}

// verifyMax is the default of --timeout. Other commands have a shorter one, as they read no log.
const verifyMax = 24 * time.Hour

func (flags *clusterVerifyFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		show, stop := statusLine(ctx, cmd.stderr, "asking the servers and storages")
		v, err := admin.Verify(ctx, o, wantedPartitions(flags.partitions), operatorArgs(cmd), func(p txn.Partition, next, last txn.ID) {
			show(fmt.Sprintf("partition %d: %d of %d transactions compared", p, next, last+1))
		})
		stop()
		if err != nil {
			return err
		}
		if err := printVerifiedCluster(cmd, v); err != nil {
			return err
		}
		if len(v.Findings) > 0 {
			return fmt.Errorf("the cluster is not as it should be: %s", counted(len(v.Findings), "finding"))
		}
		return nil
	})
}

func printVerifiedCluster(cmd *invocation, v admin.Verified) error {
	if cmd.wantsJSON() {
		return printObject(cmd, v)
	}
	out := cmd.stdout
	w := newTable(out)
	fmt.Fprintln(w, "partition\ttransactions\tbytes\tequal_on")
	for _, p := range v.Partitions {
		fmt.Fprintf(w, "%d\t%d\t%d\t%s\n", p.Partition, p.Transactions, p.Bytes, names(p.Storages))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if slices.ContainsFunc(v.Partitions, func(p admin.VerifiedPartition) bool { return p.Start > 0 }) {
		fmt.Fprintln(out, "\ntrimmed transactions were not compared; waltz backup verify checks an archive")
	}
	if len(v.Findings) == 0 {
		fmt.Fprintln(out, "\neverything agrees")
		return nil
	}
	fmt.Fprintln(out)
	for _, finding := range v.Findings {
		fmt.Fprintln(out, finding)
	}
	return nil
}
