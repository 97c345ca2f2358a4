package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/waltz"
)

// logFlags are the flags of every command that talks to a log.
func logFlags(cmd *cobra.Command) {
	cmd.Flags().String("log", "", "address of the log: zk://host:port,.../path, waltz://host:port,... or file:///dir")
	cmd.Flags().String("cluster", "", "fail unless the log has this cluster key")
	cmd.Flags().Duration("timeout", 10*time.Second, "how long to wait for the log to answer")
	need(cmd, "log")
	tlsFlags(cmd)
}

// dial connects to the log that the flags name.
func dial(cmd *cobra.Command, more ...grpc.DialOption) (*waltz.Client, error) {
	ctx, cancel := withTimeout(cmd)
	defer cancel()
	c, err := dialLog(ctx, cmd, cmd.Flag("log").Value.String(), cmd.Flag("cluster").Value.String(), more...)
	if errors.Is(err, waltz.ErrAddress) {
		return nil, usagef("--log: %w", err)
	}
	return c, err
}

// dialLog connects to an existing log. If clusterKey is set, the log must have it.
func dialLog(ctx context.Context, cmd *cobra.Command, addr, clusterKey string, more ...grpc.DialOption) (*waltz.Client, error) {
	return dialWith(ctx, cmd, addr, clusterKey, existingFolder(), more...)
}

// existingFolder returns the options with which a command opens the folder of another program's log.
func existingFolder() embedded.Options {
	return embedded.Options{
		Mode:       embedded.OpenExisting, // a mistyped address must not create a log
		PruneAfter: -1,                    // that is left to the program that usually has the log
	}
}

// dialWith is [dialLog] with the options for a log in a folder.
func dialWith(ctx context.Context, cmd *cobra.Command, addr, clusterKey string, inFolder embedded.Options, more ...grpc.DialOption) (*waltz.Client, error) {
	log, err := logger(cmd)
	if err != nil {
		return nil, err
	}
	files, _, err := secure.FromAddress(addr) // waltz.Dial reports the error, too
	if err != nil || files == (waltz.TLS{}) {
		files = tlsFiles(cmd)
	}
	id, err := secure.Load(files, log)
	if err != nil {
		return nil, usagef("%w", err)
	}
	plain := zk.Options{Logger: log}
	plain.User, plain.Password = zkUser()
	encrypted := plain
	encrypted.TLS = id.ClientConfig
	inFolder.Logger = log
	inFolder.Server.OpenArchive = s3.Open
	return waltz.Dial(ctx, addr, waltz.Options{
		Schemes: []waltz.Scheme{
			embedded.NewScheme(inFolder),
			zk.NewScheme(plain), zk.NewScheme(encrypted),
		},
		ClusterKey: clusterKey, TLS: tlsFiles(cmd), GRPC: more, Logger: log,
	})
}

// withTimeout returns a context that ends after --timeout.
func withTimeout(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return limitOf(cmd)(cmd.Context())
}

func limitOf(cmd *cobra.Command) servicedb.Limit {
	timeout, _ := cmd.Flags().GetDuration("timeout")
	return func(ctx context.Context) (context.Context, context.CancelFunc) {
		return context.WithTimeoutCause(ctx, timeout, fmt.Errorf("gave up after --timeout %s", timeout))
	}
}

// onLog connects to the log that the flags name, calls do, and closes the connection.
func onLog(cmd *cobra.Command, do func(c *waltz.Client) error, more ...grpc.DialOption) error {
	c, err := dial(cmd, more...)
	if err != nil {
		return err
	}
	return errors.Join(do(c), c.Close())
}

// partitionFlag adds --partition.
func partitionFlag(cmd *cobra.Command) {
	cmd.Flags().Int32("partition", 0, "partition, from 0")
}

// partition reads --partition.
func partition(cmd *cobra.Command) (waltz.Partition, error) {
	p, err := cmd.Flags().GetInt32("partition")
	if err != nil {
		return 0, err
	}
	if p < 0 || p >= embedded.ExistingPartitionsMax {
		return 0, usagef("--partition %d: partitions are numbered from 0 to %d", p, embedded.ExistingPartitionsMax-1)
	}
	return waltz.Partition(p), nil
}

// checkPartitions returns an error if no log can have n partitions. The message names the limit of a
// new log, which is lower, and is checked when one is created.
func checkPartitions(n, least int) error {
	if n < least || n > embedded.ExistingPartitionsMax {
		return usagef("--partitions %d: want %d to %d", n, least, embedded.PartitionsMax)
	}
	return nil
}
