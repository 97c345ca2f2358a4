package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/metadata"
)

func newClusterStorage() *command {
	return newGroup(&cobra.Command{
		Use:     "storage",
		Short:   "Add, drain, remove and list storage nodes",
		Example: "  waltz cluster storage add --server 10.0.0.1:7171 s4=10.0.0.4:7272/rack1",
	}, newClusterStorageAdd(), newClusterStorageDrain(), newClusterStorageRemove(), newClusterStorageList())
}

// storageResult is what a change of a storage prints.
type storageResult struct {
	Storage  string `json:"storage"`
	State    string `json:"state"`
	Replicas int    `json:"replicas"` // number of partitions with a replica on it
}

type clusterStorageAddFlags struct{ update bool }

func newClusterStorageAdd() *command {
	var flags clusterStorageAddFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "add NAME=HOST:PORT[/GROUP]",
		Short: "Add a storage node to the cluster",
		Long: `Add a storage node to the cluster. Start it first, with the same name (waltz storage run).
It gets no replicas until you run waltz cluster rebalance or waltz cluster move.

With --update, the command changes the address and the failure domain of a storage node
that the cluster has already. Use it if a storage node was moved to another machine, with
its disk.`,
		Example: `  waltz cluster storage add --server 10.0.0.1:7171 s4=10.0.0.4:7272/rack1
  waltz cluster storage add --server 10.0.0.1:7171 --update s4=10.0.0.9:7272`,
		Args: cobra.ExactArgs(1),
	})
	operatorFlags(cmd)
	cmd.Flags().BoolVar(&flags.update, "update", false, "change a storage node that the cluster has already")
	return cmd
}

func (flags *clusterStorageAddFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	s, err := parseStorage(args[0])
	if err != nil {
		return err
	}
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		if err := o.PutStorage(ctx, s, flags.update); err != nil {
			return err
		}
		return printStorage(ctx, cmd, o, s.Name)
	})
}

// printStorage prints one storage as it is now.
func printStorage(ctx context.Context, cmd *invocation, o admin.Operator, name string) error {
	s, err := o.Status(ctx, nil)
	if err != nil {
		return err
	}
	for _, one := range s.Storages {
		if one.Name == name {
			return printObject(cmd, storageResult{one.Name, string(one.State), one.Replicas})
		}
	}
	return printObject(cmd, storageResult{Storage: name, State: "removed"})
}

type clusterStorageDrainFlags struct{ undo bool }

func newClusterStorageDrain() *command {
	var flags clusterStorageDrainFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "drain NAME",
		Short: "Mark a storage node to be emptied; then waltz cluster rebalance moves its replicas",
		Example: `  waltz cluster storage drain --server 10.0.0.1:7171 s2
  waltz cluster storage drain --server 10.0.0.1:7171 --undo s2`,
		Args: cobra.ExactArgs(1),
	})
	operatorFlags(cmd)
	cmd.Flags().BoolVar(&flags.undo, "undo", false, "let the storage node have replicas again")
	return cmd
}

func (flags *clusterStorageDrainFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		n, err := o.DrainStorage(ctx, args[0], flags.undo)
		if err != nil {
			return err
		}
		state := metadata.Draining
		if flags.undo {
			state = metadata.InService
		}
		return printObject(cmd, storageResult{args[0], string(state), n})
	})
}

func newClusterStorageRemove() *command {
	cmd := newCommand(runClusterStorageRemove, &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove an empty storage node from the cluster",
		Long: `Remove a storage node from the cluster. First drain it, and wait until no partition uses
it any more. Until then, the command refuses. The files on the storage node's disk stay.`,
		Example: "  waltz cluster storage remove --server 10.0.0.1:7171 s2",
		Args:    cobra.ExactArgs(1),
	})
	operatorFlags(cmd)
	return cmd
}

func runClusterStorageRemove(ctx context.Context, cmd *invocation, args []string) error {
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		if err := o.RemoveStorage(ctx, args[0]); err != nil {
			return err
		}
		return printObject(cmd, storageResult{Storage: args[0], State: "removed"})
	})
}

func newClusterStorageList() *command {
	cmd := newCommand(runClusterStorageList, &cobra.Command{
		Use:     "list",
		Short:   "List the storage nodes, their failure domains, and whether they answer",
		Example: "  waltz cluster storage list --server 10.0.0.1:7171 --output json",
		Args:    cobra.NoArgs,
	})
	operatorFlags(cmd)
	return cmd
}

func runClusterStorageList(ctx context.Context, cmd *invocation, _ []string) error {
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		s, err := o.Status(ctx, nil)
		if err != nil {
			return err
		}
		if cmd.wantsJSON() {
			return printObject(cmd, struct {
				Storages []admin.StorageStatus `json:"storages"`
			}{s.Storages})
		}
		return printStorages(cmd.stdout, s)
	})
}
