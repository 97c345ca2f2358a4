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

type clusterMoveFlags struct {
	partition string
	to        []string
	wait      bool
}

func newClusterMove() *command {
	var flags clusterMoveFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "move",
		Short: "Choose the storage nodes that keep a partition",
		Long: `Choose the storage nodes that keep a partition. You can replace all of them at once. The
server copies the partition to the new storage nodes while appends continue. When the
copies are almost complete, the server switches to the new storage nodes, in a pause
of milliseconds.

With --wait, the command waits until that is done. It fails if you have to do something
about a new replica first, such as reset it. Without --wait, look at waltz cluster status.

If a new storage node does not answer, the change waits for it, as long as it takes.
Meanwhile the old storage nodes serve the partition. To give up the change, move the
partition back to the old storage nodes.`,
		Example: `  waltz cluster move --server 10.0.0.1:7171 --partition 3 --to s1,s2,s4 --wait --timeout 1h`,
		Args:    cobra.NoArgs,
	})
	operatorFlags(cmd)
	cmd.Flags().StringVar(&flags.partition, "partition", "", "partition, from 0")
	cmd.Flags().StringSliceVar(&flags.to, "to", nil, "names of the storage nodes, s1,s2,...")
	cmd.Flags().BoolVar(&flags.wait, "wait", false, "wait until the change is complete")
	need(cmd, "partition")
	return cmd
}

// moved is what move prints.
type moved struct {
	Partition int      `json:"partition"`
	From      []string `json:"from"`
	To        []string `json:"to"`
	Warnings  []string `json:"warnings"`
}

func (flags *clusterMoveFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	p, err := neededPartition(flags.partition)
	if err != nil {
		return err
	}
	if len(flags.to) == 0 {
		return usagef("%s needs --to; see %[1]s --help", cmd.path)
	}
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		change, warnings, err := o.Move(ctx, p, flags.to)
		if err != nil {
			return err
		}
		warn(cmd, warnings...)
		if flags.wait {
			if err := arrive(ctx, o, change, operatorArgs(cmd)+sameTLS(cmd)); err != nil {
				return err
			}
		}
		return printObject(cmd, moved{int(p), append([]string{}, change.From...), change.To, append([]string{}, warnings...)})
	})
}

// arrive waits until the members of a partition are its target. args connect the commands in
// errors to the cluster.
func arrive(ctx context.Context, o admin.Operator, change admin.Change, args string) error {
	is := admin.PartitionState{Partition: change.Partition}
	for {
		s, err := o.Status(ctx, []txn.Partition{change.Partition})
		switch {
		case err == nil:
			is = s.States[0]
		case outOfTime(ctx):
			return underWay(ctx, change, is, args)
		default:
			return err
		}
		if len(is.Replicas) == len(is.Target) && !slices.ContainsFunc(is.Replicas, func(r admin.Replica) bool { return r.Role != admin.RoleMember }) {
			return nil
		}
		if err := stuck(s); err != nil {
			return err
		}
		if retry.Sleep(ctx, rebalancePoll) != nil {
			return underWay(ctx, change, is, args)
		}
	}
}

// underWay returns the error for a change that was not finished in time. It says what
// the change waits for, and how to give it up.
func underWay(ctx context.Context, change admin.Change, is admin.PartitionState, args string) error {
	what := fmt.Sprintf("the change of partition %d is not complete; it goes on by itself", is.Partition)
	if why := waitsFor(is, args); why != "" {
		what += ", and it " + why
	} else if !slices.Equal(change.From, change.To) { // the status may never have answered
		what += "; " + giveUp(is.Partition, change.From, args)
	}
	return fmt.Errorf("%w: %s", context.Cause(ctx), what)
}

// waitsFor says which storages a change waits for, and how to give it up. It returns ""
// if the change waits for none.
func waitsFor(is admin.PartitionState, args string) string {
	all := newcomers(is)
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf("waits for %s; %s", strings.Join(all, ", "), giveUp(is.Partition, memberNames(is), args))
}

// giveUp names the command that moves a partition back to some storages.
func giveUp(p txn.Partition, storages []string, args string) string {
	return fmt.Sprintf("to give that up: waltz cluster move %s --partition %d --to %s", args, p, strings.Join(storages, ","))
}

// newcomers describes each replica that is not yet a member: how far it is, or what its
// problem is.
func newcomers(is admin.PartitionState) (all []string) {
	for _, r := range is.Replicas {
		switch {
		case r.Role != admin.RoleNewcomer:
		case r.Problem != "":
			all = append(all, fmt.Sprintf("storage %s (%s)", r.Storage, r.Problem))
		default:
			all = append(all, fmt.Sprintf("storage %s (it lacks %d transactions)", r.Storage, r.Lag))
		}
	}
	return all
}

func memberNames(is admin.PartitionState) (all []string) {
	for _, r := range is.Replicas {
		if r.Role == admin.RoleMember {
			all = append(all, r.Storage)
		}
	}
	return all
}
