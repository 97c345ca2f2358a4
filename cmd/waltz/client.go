package main

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// logFlags are the flags of every command that talks to a log.
func logFlags(cmd *command) {
	optionalLogFlags(cmd)
	need(cmd, "log")
}

func optionalLogFlags(cmd *command) {
	cmd.Flags().StringVar(&cmd.log, "log", "", "address of the log: postgres://user@host/db, zk://host:port,.../path, waltz://host:port,... or file:///dir")
	cmd.Flags().StringVar(&cmd.cluster, "cluster", "", "fail unless the log has this cluster key")
	cmd.Flags().DurationVar(&cmd.timeout, "timeout", 10*time.Second, "how long to wait for the log to answer")
	tlsFlags(cmd)
}

// createFlag adds --create to a command that appends. Without it, a wrong database is an error.
func createFlag(cmd *command) {
	cmd.Flags().BoolVar(&cmd.createsLog, "create", false, "if --log names a PostgreSQL database without a log, create one there")
}

// dial connects to the log that the flags name.
func dial(ctx context.Context, cmd *invocation, more ...grpc.DialOption) (*waltz.Client, error) {
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	c, err := dialLog(ctx, cmd, cmd.log, cmd.cluster, more...)
	if errors.Is(err, waltz.ErrAddress) {
		return nil, usagef("--log: %w", err)
	}
	return c, err
}

// dialLog connects to a log, which must exist unless the command creates one in PostgreSQL.
// If clusterKey is set, the log must have it.
func dialLog(ctx context.Context, cmd *invocation, addr, clusterKey string, more ...grpc.DialOption) (*waltz.Client, error) {
	return dialWith(ctx, cmd, addr, clusterKey, schemes.ExistingFolder(), cmd.mayRead, more...)
}

// dialWith is [dialLog] with the options for a log in a folder. For orReadOnly, see [pglog.Options].
func dialWith(ctx context.Context, cmd *invocation, addr, clusterKey string, inFolder embedded.Options, orReadOnly bool, more ...grpc.DialOption) (*waltz.Client, error) {
	all, err := logSchemes(cmd, addr, inFolder, orReadOnly)
	if err != nil {
		return nil, err
	}
	return waltz.Dial(ctx, addr, waltz.Options{Schemes: all, ClusterKey: clusterKey, TLS: cmd.tls, GRPC: more, Logger: cmd.logger})
}

// logSchemes returns the schemes for an address. A command that would create a log in a folder also creates
// one in PostgreSQL, unless --cluster names a certain log.
func logSchemes(cmd *invocation, addr string, inFolder embedded.Options, orReadOnly bool) ([]waltz.Scheme, error) {
	creates := cmd.createsLog || inFolder.Mode != embedded.OpenExisting
	inDatabase := pglog.Options{Existing: !creates || cmd.cluster != "", Guest: cmd.served == nil}
	if cmd.served != nil {
		inDatabase.Opened = cmd.served.Opened
		inDatabase.Spare = true
	}
	inDatabase.ReadOnly = cmd.readsLog
	inDatabase.OrReadOnly = orReadOnly
	inDatabase.Replicated = cmd.path == "waltz backup run"
	all, err := schemes.For(addr, cmd.tls, inFolder, inDatabase, cmd.logger)
	if err != nil {
		return nil, usagef("%w", err)
	}
	return append(all, cmd.moreSchemes...), nil
}

// onLog connects to the log that the flags name, calls do, and closes the connection.
func onLog(ctx context.Context, cmd *invocation, do func(c *waltz.Client) error, more ...grpc.DialOption) error {
	c, err := dial(ctx, cmd, more...)
	if err != nil {
		return err
	}
	return errors.Join(do(c), c.Close())
}

// partitionFlag adds --partition.
func partitionFlag(cmd *command) {
	cmd.Flags().Int32Var(&cmd.partition, "partition", 0, "partition, from 0")
}

// partition reads --partition.
func partition(cmd *invocation) (waltz.Partition, error) {
	if cmd.partition < 0 || cmd.partition >= embedded.ExistingPartitionsMax {
		return 0, usagef("--partition %d: partitions are numbered from 0 to %d", cmd.partition, embedded.ExistingPartitionsMax-1)
	}
	return waltz.Partition(cmd.partition), nil
}

// checkPartitions returns an error if no log can have n partitions. The message names the limit of a
// new log, which is lower, and is checked when one is created.
func checkPartitions(n, least int) error {
	if n < least || n > embedded.ExistingPartitionsMax {
		return usagef("--partitions %d: want %d to %d", n, least, embedded.PartitionsMax)
	}
	return nil
}

// askLog is like [onLog], for work that must end within --timeout once the log is connected.
func askLog(ctx context.Context, cmd *invocation, do func(ctx context.Context, c *waltz.Client) error) error {
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		ctx, cancel := cmd.withTimeout(ctx)
		defer cancel()
		return do(ctx, c)
	})
}
