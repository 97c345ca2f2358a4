package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// MoveFrom makes the restore a move. It returns an error unless the old log is sealed, and the plan
// restores all of it. The backup can't prove that: it may be older than the seal, or than its undoing.
func (p *Plan) MoveFrom(ctx context.Context, old *waltz.Client) error {
	if old.LogID() != p.Backup.ClusterKey {
		return fmt.Errorf("the backup is of log %s, but --move-from is log %s: correct one of the addresses", p.Backup.ClusterKey, old.LogID())
	}
	for part := range txn.Partition(old.Partitions()) {
		bounds, err := old.Bounds(ctx, part)
		if err != nil {
			return err
		}
		if !bounds.Sealed {
			return fmt.Errorf("partition %d of the old log is not sealed: run waltz log seal, and then waltz backup run", part)
		}
	}
	ends, err := old.Seal(ctx) // after an interrupted Unseal, the partitions stay sealed only until they open again
	if err != nil {
		return err
	}
	if err := p.Backup.Fits(ctx, old); err != nil {
		return err
	}
	if !slices.Equal(p.Cut, ends) {
		return fmt.Errorf("the backup ends at %v, before the seal at %v: complete it with waltz backup run", p.Cut, ends)
	}
	p.moved = true
	return nil
}
