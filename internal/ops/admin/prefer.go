package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Prefer implements [Operator].
func (c *Cluster) Prefer(ctx context.Context, p txn.Partition, server string) error {
	cluster, err := Find(ctx, c.Metadata)
	if err != nil {
		return err
	}
	if p < 0 || int(p) >= cluster.Partitions {
		return noPartition(p, cluster.Partitions)
	}
	if err := c.checkRunning(ctx, server); err != nil {
		return err
	}
	for range casMax {
		a, version, err := metadata.LoadAssignment(ctx, c.Metadata)
		if err != nil {
			return err
		}
		if missing := cluster.Partitions - len(a.Partitions); missing > 0 {
			a.Partitions = append(a.Partitions, make([]metadata.Owner, missing)...)
		}
		if a.Partitions[p].Prefer == server {
			return nil
		}
		a.Partitions[p].Prefer = server
		if _, err := metadata.SaveAssignment(ctx, c.Metadata, a, version); !errors.Is(err, metadata.ErrVersion) {
			if err == nil {
				c.logger().Info("preference changed", "partition", p, "server", server)
			}
			return err
		}
	}
	return tooManyChanges(p)
}

// checkRunning returns an error if no server has this name. A mistyped name would never take
// effect.
func (c *Cluster) checkRunning(ctx context.Context, server string) error {
	if server == "" {
		return nil
	}
	servers, err := metadata.ListServers(ctx, c.Metadata)
	if err != nil {
		return err
	}
	var names []string
	for _, s := range servers {
		names = append(names, s.Name)
	}
	switch {
	case len(names) == 0:
		return refusef("no server is running that shares the partitions with others")
	case !slices.Contains(names, server):
		return invalidf("no server %q is running; there are %s", server, strings.Join(names, ", "))
	}
	return nil
}

func noPartition(p txn.Partition, partitions int) error {
	return fmt.Errorf("%w: there is no partition %d: the cluster has partitions 0 to %d", ErrInvalid, p, partitions-1)
}
