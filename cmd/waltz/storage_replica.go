package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/waltz"
)

// onReplica is like onStorage, but also passes the partition of the replica that the flags
// name.
func onReplica(ctx context.Context, cmd *invocation, do func(context.Context, *storageclient.Client, waltz.Partition) error) error {
	p, err := partition(cmd)
	if err != nil {
		return err
	}
	return onStorage(ctx, cmd, func(ctx context.Context, c *storageclient.Client) error { return do(ctx, c, p) })
}

func newStorageCreate() *command {
	cmd := newCommand(runStorageCreate, &cobra.Command{
		Use:   "create",
		Short: "Create an empty replica of a partition",
		Long: `Create an empty replica of a partition. If there is one already, nothing changes. If a
replica was removed with --keep, it comes back with its files. You rarely need this
command, because servers create the replicas that they need.`,
		Example: "  waltz storage create --storage 10.0.0.1:7272 --partition 3",
		Args:    cobra.NoArgs,
	})
	replicaFlags(cmd)
	return cmd
}

func runStorageCreate(ctx context.Context, cmd *invocation, _ []string) error {
	return onReplica(ctx, cmd, func(ctx context.Context, c *storageclient.Client, p waltz.Partition) error {
		is, err := c.CreateReplica(ctx, p)
		if err != nil {
			return err
		}
		return printObject(cmd, madeReplica{int32(p), fmt.Sprint(uint64(is))})
	})
}

// madeReplica is what create prints.
type madeReplica struct {
	Partition   int32  `json:"partition"`
	Incarnation string `json:"incarnation"`
}

func newStorageRemove() *command {
	var flags releaseFlags
	cmd := newCommand(flags.runStorageRemove, &cobra.Command{
		Use:   "remove",
		Short: "Remove a replica, and delete or keep its files",
		Long: `Remove a replica from a storage node, and delete its files. First move the partition to
other storage nodes (waltz cluster move). Otherwise the server creates the replica again.

The command asks the partition's other storage nodes. Unless they are a majority with
the whole log, it changes nothing without --accept-data-loss.

With --keep, the files stay, and a replica that is created later uses them.`,
		Example: "  waltz storage remove --storage 10.0.0.1:7272 --partition 3 --keep",
		Args:    cobra.NoArgs,
	})
	flags.addReleaseFlags(cmd, "keep the files")
	return cmd
}

func (flags *releaseFlags) runStorageRemove(ctx context.Context, cmd *invocation, _ []string) error {
	return onReplica(ctx, cmd, func(ctx context.Context, c *storageclient.Client, p waltz.Partition) error {
		announced, err := flags.release(ctx, cmd, c, p)
		if err != nil {
			return err
		}
		if err := c.RemoveReplica(ctx, p, session.Incarnation(flags.incarnation), flags.keep, announced); err != nil {
			return err
		}
		return printObject(cmd, removedReplica{int32(p), flags.keep})
	})
}

// removedReplica is what remove prints.
type removedReplica struct {
	Partition int32 `json:"partition"`
	Kept      bool  `json:"files_kept"`
}

func newStorageAvailability() *command {
	cmd := newCommand(runStorageAvailability, &cobra.Command{
		Use:   "availability on|off",
		Short: "Take a replica out of service, or back into it",
		Long: `Take a replica out of service, for example to examine its disk. The replica keeps its
records, and the partition continues without it, as if the storage node were down. When
you take the replica back into service, it catches up.`,
		Example:   "  waltz storage availability off --storage 10.0.0.1:7272 --partition 3",
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{"on", "off"},
	})
	replicaFlags(cmd)
	return cmd
}

func runStorageAvailability(ctx context.Context, cmd *invocation, args []string) error {
	return onReplica(ctx, cmd, func(ctx context.Context, c *storageclient.Client, p waltz.Partition) error {
		if err := c.SetAvailable(ctx, p, args[0] == "on"); err != nil {
			return err
		}
		if args[0] == "off" {
			warnIfNeeded(ctx, cmd, c, p)
		}
		return printObject(cmd, availableReplica{int32(p), args[0]})
	})
}

// availableReplica is what availability prints.
type availableReplica struct {
	Partition    int32  `json:"partition"`
	Availability string `json:"availability"`
}

func newStorageReset() *command {
	var flags releaseFlags
	cmd := newCommand(flags.runStorageReset, &cobra.Command{
		Use:   "reset",
		Short: "Start a replica again, after a damaged journal or a restored disk",
		Long: `Start a replica again: it counts as absent until the server has filled it from the others.
This is needed if the replica's journal is damaged, or if its disk was restored from a
backup.

The command asks the partition's other storage nodes. Unless they are a majority with
the whole log, it changes nothing without --accept-data-loss.

With --keep, the replica keeps the verified beginning of its log, so that less must be
copied.`,
		Example: "  waltz storage reset --storage 10.0.0.1:7272 --partition 3 --keep",
		Args:    cobra.NoArgs,
	})
	flags.addReleaseFlags(cmd, "keep the verified start of the log")
	return cmd
}

func (flags *releaseFlags) runStorageReset(ctx context.Context, cmd *invocation, _ []string) error {
	return onReplica(ctx, cmd, func(ctx context.Context, c *storageclient.Client, p waltz.Partition) error {
		announced, err := flags.release(ctx, cmd, c, p)
		if err != nil {
			return err
		}
		made, last, err := c.ResetAnnounced(ctx, p, session.Incarnation(flags.incarnation), flags.keep, announced)
		if err != nil {
			return err
		}
		return printObject(cmd, resetReplica{int32(p), fmt.Sprint(uint64(made)), last})
	})
}

// resetReplica is what reset prints.
type resetReplica struct {
	Partition   int32  `json:"partition"`
	Incarnation string `json:"incarnation"`
	Last        txn.ID `json:"last"` // last transaction that was kept
}

type storageChecksumFlags struct {
	from int64
	to   int64
}

func newStorageChecksum() *command {
	var flags storageChecksumFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:     "checksum",
		Short:   "Print a checksum of a replica's records, to compare replicas",
		Example: "  waltz storage checksum --storage 10.0.0.1:7272 --partition 3 --from 0 --to 999999 --timeout 10m",
		Args:    cobra.NoArgs,
	})
	replicaFlags(cmd)
	cmd.Flags().Int64Var(&flags.from, "from", 0, "first transaction ID (default: the first one that the replica has)")
	cmd.Flags().Int64Var(&flags.to, "to", -1, "last transaction ID (default: the last one that the replica knows to be committed)")
	return cmd
}

// sayStart adds the remedy to an error about trimmed transactions.
func sayStart(err error) error {
	if t, ok := errors.AsType[*session.TrimmedError](err); ok {
		return fmt.Errorf("%w: use --from %d or higher", err, t.Start)
	}
	return err
}

// checksum is what checksum prints.
type checksum struct {
	Partition int32  `json:"partition"`
	First     txn.ID `json:"first"`
	Last      txn.ID `json:"last"`
	Records   int64  `json:"records"`
	Bytes     int64  `json:"bytes"`
	Sum       string `json:"xxh3_128"`
}

func (flags *storageChecksumFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	first := flags.from
	last := flags.to
	return onReplica(ctx, cmd, func(ctx context.Context, c *storageclient.Client, p waltz.Partition) error {
		if fromStart := !cmd.given("from"); fromStart || last < 0 {
			all, err := c.Replicas(ctx, p)
			switch {
			case err != nil:
				return err
			case len(all) == 0:
				return fmt.Errorf("partition %d: %w", p, session.ErrNoReplica)
			}
			if last < 0 {
				last = int64(all[0].Promise.Committed)
			}
			if start := int64(all[0].Promise.Start); fromStart && last >= start-1 {
				first = start
			}
		}
		d, err := c.Checksum(ctx, p, txn.ID(first), txn.ID(last))
		if err != nil {
			return sayStart(err)
		}
		return printObject(cmd, checksum{int32(p), d.First, d.Last, d.Records, d.Bytes, fmt.Sprintf("%x", d.Sum)})
	})
}
