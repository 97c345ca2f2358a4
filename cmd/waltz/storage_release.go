package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/waltz"
)

// releaseFlags are the flags of the commands that give up a replica.
type releaseFlags struct {
	incarnation    uint64
	keep           bool
	acceptDataLoss bool
}

func (flags *releaseFlags) addReleaseFlags(cmd *command, aboutKeep string) {
	replicaFlags(cmd)
	cmd.Flags().Uint64Var(&flags.incarnation, "incarnation", 0, "refuse unless the replica has this incarnation (default: any)")
	cmd.Flags().BoolVar(&flags.keep, "keep", false, aboutKeep)
	cmd.Flags().BoolVar(&flags.acceptDataLoss, "accept-data-loss", false, "do it even if the log can't do without this replica")
}

// release returns an error if the log can't do without a replica, unless the flag accepts that. The
// replica must be removed or reset with the announcement.
func (flags *releaseFlags) release(ctx context.Context, cmd *invocation, c *storageclient.Client, p waltz.Partition) (storageclient.Announcement, error) {
	if flags.acceptDataLoss {
		return 0, nil
	}
	r, err := oneReplica(ctx, cmd, c, p)
	if err != nil {
		return 0, err
	}
	announced, err := r.Release(ctx)
	switch {
	case errors.Is(err, admin.ErrUnchecked): // as in the releases of this storage or its servers
		fmt.Fprintln(cmd.stderr, "warning:", err)
		return 0, nil
	case errors.Is(err, admin.ErrNeeded):
		return 0, fmt.Errorf("%w. Nothing was changed. To do it all the same, add --accept-data-loss", err)
	}
	return announced, err
}

// warnIfNeeded says so if a partition can't go on without a replica.
func warnIfNeeded(ctx context.Context, cmd *invocation, c *storageclient.Client, p waltz.Partition) {
	r, err := oneReplica(ctx, cmd, c, p)
	if err == nil {
		err = r.Check(ctx)
	}
	if errors.Is(err, admin.ErrNeeded) {
		warnf(cmd, "%v. Nothing is lost, but the partition may wait until the replica is back", err)
	}
}

func oneReplica(ctx context.Context, cmd *invocation, c *storageclient.Client, p waltz.Partition) (admin.OneReplica, error) {
	id, err := identity(cmd)
	if err != nil {
		return admin.OneReplica{}, err
	}
	who, err := c.Describe(ctx)
	return admin.OneReplica{Storage: c, Partition: p, Others: storageclient.Options{ClusterKey: who.ClusterKey, Credentials: id.Credentials()}}, err
}
