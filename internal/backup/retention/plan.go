package retention

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/metadata"
)

// plan returns what a request makes of a retention. It changes nothing.
func (l Log) plan(ctx context.Context, old metadata.Retention, r Request, states []metadata.PartitionState) (Changed, error) {
	r, err := r.Resolve()
	if err != nil {
		return Changed{}, err
	}
	c := Changed{Retention: old}
	next := &c.Retention
	if r.Limit != "" {
		limit, _ := parseLimit(r.Limit) // Resolve has read it
		if err := limit.check(l.Cluster.Partitions); err != nil {
			return Changed{}, err
		}
		next.Bytes = limit.bytes
		next.Age = limit.age
	}
	switch r.Archive {
	case "":
	case None:
		next.Archive = ""
	default:
		next.Archive = r.Archive
	}
	trimmed := slices.IndexFunc(states, func(s metadata.PartitionState) bool { return s.Start > 0 })
	switch {
	case old.Discard && trimmed >= 0 && next.Archive != "":
		return Changed{}, refusef("this log discards, and partition %d has lost its transactions below %d: it can't get an archive any more",
			trimmed, states[trimmed].Start)
	case old.Discard:
		next.Discard = trimmed >= 0 || next.Archive == "" && next.Limited()
	case next.Archive != "":
	case old.Archive != "" && trimmed >= 0:
		return Changed{}, refusef("the archive can't be removed: the storage nodes lack the transactions of partition %d below %d. "+
			"Name another archive instead, or stop the trimming with the retention %s", trimmed, states[trimmed].Start, None)
	case !next.Limited(), next.Bytes == old.Bytes && next.Age == old.Age && old.Archive == "":
	case !l.New:
		return Changed{}, refusef("a retention without an archive deletes transactions, so only a new log can have one: "+
			"name an archive, or use the retention %s", None)
	default:
		next.Discard = true
	}
	err = l.planArchives(ctx, old, r, &c, states)
	return c, err
}

// planArchives makes the changes of c that depend on what the archives have.
func (l Log) planArchives(ctx context.Context, old metadata.Retention, r Request, c *Changed, states []metadata.PartitionState) error {
	s := l.survey(states)
	defer s.stores.close()
	next := &c.Retention
	if r.Earlier != "" {
		if err := s.moveEarlier(ctx, next, r.Earlier); err != nil {
			return err
		}
	}
	replaced := next.Archive != "" && next.Archive != old.Archive
	empty := false
	if r.LossMax > 0 && replaced {
		_, err := s.openBackup(ctx, next.Archive)
		empty = errors.Is(err, backup.ErrNoBackup)
	}
	if r.LossMax > 0 && !empty && !r.AllowHoles {
		return refusef("add --allow-holes, which gives up only what is damaged or missing. Without it, a loss is accepted only together with a new, empty archive " +
			"that can be reached from here. If it was accepted before, leave that option out")
	}
	if replaced {
		if err := l.replaceArchive(ctx, s, old.Archive, c, r.LossMax > 0); err != nil {
			return err
		}
	}
	if r.LossMax > 0 {
		loss, err := s.acceptLoss(ctx, next, r, empty)
		if err != nil {
			return err
		}
		c.Warnings = append(c.Warnings, loss)
	}
	if r.DropEarlier {
		return s.dropEarlier(ctx, next)
	}
	return nil
}

// replaceArchive checks the new archive of c, and keeps the old one as an earlier one if needed.
// If a loss follows, the old one always stays: it may have a sound copy of a damaged pack.
func (l Log) replaceArchive(ctx context.Context, s survey, old string, c *Changed, losing bool) error {
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	next := &c.Retention
	warning, err := l.checkArchive(ctx, s.stores, *next)
	if err != nil {
		return err
	}
	if warning != "" {
		c.Warnings = append(c.Warnings, warning)
	}
	next.Earlier = l.without(next.Earlier, next.Archive)
	if old == "" || !losing && s.lacking(ctx, *next) == nil {
		return nil
	}
	kept := metadata.EarlierArchive{Address: old, ClusterKey: l.Cluster.Key}
	for _, state := range s.states {
		kept.Cuts = append(kept.Cuts, state.Start-1)
	}
	next.Earlier = append(l.without(next.Earlier, old), kept)
	if losing {
		return nil
	}
	c.Warnings = append(c.Warnings, fmt.Sprintf("keep %s until --drop-earlier succeeds: it stays in use for the trimmed transactions that the new archive lacks", old))
	if err := s.lacking(ctx, *next); err != nil && ctx.Err() == nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("as seen from here, %v. The backup stops there until it is back. If it is lost, --accept-archive-loss 1 --allow-holes shows what that costs", err))
	}
	return nil
}

// without returns the earlier archives but that of this log at an address.
func (l Log) without(all []metadata.EarlierArchive, address string) (rest []metadata.EarlierArchive) {
	for _, e := range all {
		if e.Address != address || e.ClusterKey != l.Cluster.Key {
			rest = append(rest, e)
		}
	}
	return rest
}
