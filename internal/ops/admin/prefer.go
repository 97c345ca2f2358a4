package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/metadata"
)

// AllPartitions stands for every partition in [Operator.Prefer].
const AllPartitions txn.Partition = math.MinInt32

// Prefer implements [Operator].
func (c *Cluster) Prefer(ctx context.Context, p txn.Partition, servers string) error {
	cluster, err := Find(ctx, c.Metadata)
	if err != nil {
		return err
	}
	exists := p >= 0 && int(p) < cluster.Partitions
	if !exists && p != AllPartitions {
		return noPartition(p, cluster.Partitions)
	}
	if err := c.checkRunning(ctx, servers); err != nil {
		return err
	}

	var which any = p
	if p == AllPartitions {
		which = "all"
	}
	return compareAndSet("the assignment", func() error {
		a, version, err := metadata.LoadAssignment(ctx, c.Metadata)
		if err != nil {
			return err
		}
		if missing := cluster.Partitions - len(a.Partitions); missing > 0 {
			a.Partitions = append(a.Partitions, make([]metadata.Owner, missing)...)
		}
		if changed, err := setChoices(a.Partitions, p, servers); err != nil || !changed {
			return err
		}
		if _, err := metadata.SaveAssignment(ctx, c.Metadata, a, version); err != nil {
			return err
		}
		c.logger().Info("preference changed", "partition", which, "server", servers)
		return nil
	})
}

// setChoices stores a preference in the owners that p stands for, and reports whether that has changed any.
func setChoices(owners []metadata.Owner, p txn.Partition, servers string) (changed bool, err error) {
	before := slices.Clone(owners)
	for i := range owners {
		if p == AllPartitions || int(p) == i {
			owners[i].Prefer, owners[i].Fallback, _ = strings.Cut(servers, ",")
		}
	}

	// A failover adds names to the assignment, and must still be able to store it.
	stored, err := json.Marshal(owners)
	if strings.Contains(servers, ",") && len(stored) > metadata.ValueBytesMax*2/3 {
		return false, refusef("the lists of %d partitions are too long for the metadata: name fewer servers", len(owners))
	}
	return !slices.Equal(before, owners), err
}

// checkRunning returns an error unless each name in a list is that of another running server. A mistyped name
// would never take effect.
func (c *Cluster) checkRunning(ctx context.Context, list string) error {
	if list == "" {
		return nil
	}
	servers, err := metadata.ListServers(ctx, c.Metadata)
	if err != nil {
		return err
	}
	names := xslices.Map(servers, func(s metadata.Server) string { return s.Name })
	if len(names) == 0 {
		return refusef("no server is running that shares the partitions with others")
	}

	choices := strings.Split(list, ",")
	for i, server := range choices {
		if slices.Contains(choices[:i], server) {
			return invalidf("server %q is named twice", server)
		}
		if !slices.Contains(names, server) {
			return invalidf("no server %q is running; there are %s", server, strings.Join(names, ", "))
		}
	}
	return nil
}

func noPartition(p txn.Partition, partitions int) error {
	return fmt.Errorf("%w: there is no partition %d: the cluster has partitions 0 to %d", ErrInvalid, p, partitions-1)
}
