package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/metadata"
)

type clusterCreateFlags struct {
	retentionFlags
	options  admin.Founding
	storages []string
}

func newClusterCreate() *command {
	var flags clusterCreateFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "create",
		Short: "Create a cluster",
		Long: `Create a cluster. This chooses the number of partitions, the storage nodes, and the
storage nodes that keep a replica of each partition. The cluster's metadata is in
ZooKeeper (--zk), and several servers can share it, or in a folder (--metadata), which
only one server can use.

A failure domain (group) is a set of storage nodes that may fail together, such as a rack.
If there are enough failure domains, no two replicas of a partition are in the same one.

The number of partitions can never be changed. Storage nodes and replicas can. Next, start
the storage nodes (waltz storage run) and the servers (waltz server run).

With --retention and --archive, the storage nodes keep only the end of the log, and waltz
backup run --follow --to ARCHIVE must write the archive: see waltz cluster retention
--help. WITHOUT --archive, --retention DELETES older transactions, and services refuse the
log. That can only be chosen here.

If a cluster has lost its metadata, don't create it again: use waltz cluster
rebuild-metadata.`,
		Example: `  waltz cluster create --metadata file:///var/lib/waltz/metadata --partitions 16 --replicas 3 --storage s1=10.0.0.1:7272/rack1 --storage s2=10.0.0.2:7272/rack2 --storage s3=10.0.0.3:7272/rack3
  waltz cluster create --zk 10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181 --partitions 16 --storage s1=10.0.0.1:7272 --storage s2=10.0.0.2:7272 --storage s3=10.0.0.3:7272`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	metadataFlags(cmd, "where to keep the cluster's metadata")
	clusterLogFlag(cmd)
	tlsFlags(cmd)
	f.DurationVar(&cmd.timeout, "timeout", 30*time.Second, "how long the command may take")
	f.StringVar(&flags.options.Name, "name", "waltz", "name of the cluster, shown to people")
	f.IntVar(&flags.options.Partitions, "partitions", 1, "number of partitions of the log")
	f.IntVar(&flags.options.Replicas, "replicas", 0, "number of replicas of each partition (default: 3, or fewer if there are fewer storage nodes)")
	f.StringArrayVar(&flags.storages, "storage", nil, "a storage node, name=host:port/group; group is its failure domain, by default one of its own; repeat the flag for each storage node")
	flags.addRetentionFlags(cmd, "none")
	return cmd
}

// createdCluster is what create prints.
type createdCluster struct {
	ClusterKey  string `json:"cluster_key"`
	ClusterName string `json:"cluster_name"`
	Partitions  int    `json:"partitions"`
	Replicas    int    `json:"replicas"`
	Storages    int    `json:"storages"`
}

func (flags *clusterCreateFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	if err := needMetadata(cmd); err != nil {
		return err
	}
	cluster := flags.options
	if cluster.Storages, err = parseStorages(flags.storages); err != nil {
		return err
	}
	if err := cluster.Check(); err != nil { // check first, so that a mistake creates no folder
		return usagef("%w", err)
	}
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	request, err := flags.retentionRequest(cmd)
	if err != nil {
		return err
	}
	log := retention.Log{Cluster: metadata.Cluster{Partitions: cluster.Partitions}, Open: openArchiveAsOperator, New: true}
	if err := log.CheckNew(ctx, request); errors.Is(err, retention.ErrInvalid) {
		return usagef("%w", err)
	} else if err != nil {
		return err
	}
	m, err := openMetadata(cmd, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	c, targets, err := admin.Found(ctx, m, cluster)
	if err != nil {
		return err
	}
	log.Metadata = m
	log.Cluster = c
	if err := setFirstRetention(ctx, cmd, log, request); err != nil {
		return err
	}
	return printObject(cmd, createdCluster{c.Key, c.Name, c.Partitions, len(targets[0]), len(cluster.Storages)})
}

// setFirstRetention stores the retention of a new cluster, and says what it means. It comes after
// the cluster's own entry, so an interrupted command never leaves a retention to another cluster.
func setFirstRetention(ctx context.Context, cmd *invocation, log retention.Log, r retention.Request) error {
	changed, err := log.Change(ctx, r)
	if err != nil {
		return fmt.Errorf("the cluster was created, but perhaps without its retention: see %s: %w", clusterCommand(cmd, "retention"), err)
	}
	warnings := changed.Warnings
	if changed.Retention.Discard {
		warnings = append(warnings, retention.DiscardWarning)
	}
	if archive := changed.Retention.Archive; archive != "" {
		warnings = append(warnings, archiveDuties(archive)...)
	}
	warn(cmd, warnings...)
	return nil
}

// parseStorages reads a list of name=host:port/group.
func parseStorages(list []string) (all []metadata.Storage, _ error) {
	for _, entry := range list {
		s, err := parseStorage(entry)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// parseStorage reads name=host:port/group.
func parseStorage(entry string) (metadata.Storage, error) {
	name, rest, ok := strings.Cut(entry, "=")
	address, group, _ := strings.Cut(rest, "/")
	if !ok || name == "" || checkAddress("storage", address) != nil {
		return metadata.Storage{}, usagef("storage %q: want name=host:port/group, as in s1=10.0.0.1:7272/rack1", safeurl.Show(entry))
	}
	return metadata.Storage{Name: name, Address: address, Group: group}, nil
}
