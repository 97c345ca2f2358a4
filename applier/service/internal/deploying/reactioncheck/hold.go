package reactioncheck

import (
	"context"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// FindHold returns what an instance with some reactions and partitions will learn about a restore of the log.
func (s Source) FindHold(ctx context.Context, names []string, partitions []waltz.Partition) (hold reaction.Hold, _ error) {
	for _, p := range partitions {
		in, err := s.Read(ctx, p)
		if err != nil {
			return hold, err
		}
		if err := in.addHold(ctx, &hold, names); err != nil || hold.Released {
			return hold, err
		}
	}
	return hold, nil
}

func (r *Recorded) addHold(ctx context.Context, hold *reaction.Hold, names []string) (err error) {
	var indexed reaction.Hold
	if r.mark() != waltz.None {
		if indexed, err = r.Index.HoldIn(ctx, r.LogIDs, r.partition); err != nil {
			return err
		}
	}
	hold.Recorded = hold.Recorded || indexed.Recorded || r.hold.Recorded
	hold.Released = hold.Released || indexed.Released || r.hold.Released
	for _, name := range names {
		if !r.has(name) {
			continue
		}
		claim, err := r.fetchClaim(ctx, name, r.latest)
		if err != nil {
			return err
		}
		hold.Note(&claim, r.LogIDs...)
	}
	return nil
}
