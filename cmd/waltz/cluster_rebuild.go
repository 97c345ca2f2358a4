package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/admin"
)

type clusterRebuildFlags struct {
	options  admin.Rebuild
	storages []string
}

func newClusterRebuild() *command {
	var flags clusterRebuildFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "rebuild-metadata",
		Short: "Rebuild metadata that is lost, from the storage nodes",
		Long: `Rebuild the metadata of a cluster that has lost it, from the storage nodes. Start them
all, and name them as in waltz cluster create. The cluster keeps its key, its partitions
and its transactions, so clients and views continue. It also keeps its retention and the
addresses of its archives. Servers may still run.

The command changes nothing if a storage node is missing or belongs to another cluster.
Name those that are permanently lost with --lost. If transactions may be lost with them,
the command says which, and needs --accept-data-loss. If it is interrupted, run it again.

Only the metadata had the following, so it does not come back: the cluster's name and the
failure domains (give them again), preferred servers, changes of replicas that were under
way, drained storage nodes, the names of kinds, the list of forced recoveries, and the
ancestors of a restored log.`,
		Example: `  waltz cluster rebuild-metadata --metadata file:///var/lib/waltz/metadata --storage s1=10.0.0.1:7272/rack1 --storage s2=10.0.0.2:7272/rack2 --storage s3=10.0.0.3:7272/rack3
  waltz cluster rebuild-metadata --zk 10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181 --storage s1=10.0.0.1:7272 --storage s2=10.0.0.2:7272 --lost s3 --dry-run`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	metadataFlags(cmd, "where to keep the cluster's metadata")
	clusterLogFlag(cmd)
	tlsFlags(cmd)
	f.DurationVar(&cmd.timeout, "timeout", 2*time.Minute, "how long the command may take")
	f.StringArrayVar(&flags.storages, "storage", nil, "a storage node, name=host:port/group; repeat the flag for each storage node")
	f.StringVar(&flags.options.Name, "name", "waltz", "name of the cluster, shown to people")
	f.StringVar(&flags.options.ClusterKey, "cluster-key", "", "refuse unless the storage nodes have this key (default: any)")
	f.IntVar(&flags.options.Partitions, "partitions", 0, "number of partitions of the log (default: as the storage nodes say)")
	f.IntVar(&flags.options.Replicas, "replicas", 0, "number of replicas of each partition (default: as the storage nodes say)")
	f.StringSliceVar(&flags.options.Lost, "lost", nil, "storage nodes that are permanently lost, s1,s2,...")
	f.BoolVar(&flags.options.Accept, "accept-data-loss", false, "do it also if transactions may be lost")
	f.BoolVar(&flags.options.DryRun, "dry-run", false, "only print what the storage nodes have")
	return cmd
}

func (flags *clusterRebuildFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	r, err := flags.rebuildFromFlags(cmd)
	if err != nil {
		return err
	}
	m, err := openMetadata(cmd, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(errorWithTLS(cmd, err), m.Close()) }()
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	done, err := admin.RebuildMetadata(ctx, m, r)
	switch {
	case errors.Is(err, admin.ErrMayLose):
		return errors.Join(fmt.Errorf("%w: bring the missing replicas back, or add --accept-data-loss", err), printRebuilt(cmd, done))
	case err != nil:
		return err
	}
	return printRebuilt(cmd, done)
}

func (flags *clusterRebuildFlags) rebuildFromFlags(cmd *invocation) (r admin.Rebuild, err error) {
	if err := needMetadata(cmd); err != nil {
		return r, err
	}
	r = flags.options
	if r.Storages, err = parseStorages(flags.storages); err != nil {
		return r, err
	}
	if err := r.Check(); err != nil {
		return r, usagef("%w", err)
	}
	id, err := identity(cmd)
	if err != nil {
		return r, err
	}
	r.Clients.Credentials = id.Credentials()
	return r, nil
}

func printRebuilt(cmd *invocation, done admin.Rebuilt) error {
	if cmd.wantsJSON() {
		return printObject(cmd, done)
	}
	out, args := cmd.stdout, metadataArgs(metadataAddress(cmd))+sameTLS(cmd)
	if done.Existed {
		_, err := fmt.Fprintf(out, "the metadata has this cluster already, so nothing was changed. If it is an old copy: waltz cluster update-metadata %s\n", args)
		return err
	}
	w := newTable(out)
	fmt.Fprintln(w, "partition\tlast\treplicas")
	for _, p := range done.Partitions {
		fmt.Fprintf(w, "%d\t%d\t%s\n", p.Partition, p.Last, names(p.Members))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, p := range done.Partitions {
		for _, loss := range p.Losses {
			fmt.Fprintf(out, "partition %d: %s\n", p.Partition, loss)
		}
	}
	if done.Retention != nil {
		fmt.Fprintln(out, done.Retention)
	}
	what := "nothing was changed"
	if done.Done {
		what = "the metadata is rebuilt. Start the servers, and then: waltz cluster status " + args
	}
	_, err := fmt.Fprintf(out, "cluster %s, %s, %s each: %s\n", done.ClusterKey, counted(len(done.Partitions), "partition"), counted(done.Replicas, "replica"), what)
	return err
}
