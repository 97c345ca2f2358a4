package retention

import (
	"context"
	"fmt"
	"slices"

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
	if next.Archive == "" || next.Archive == old.Archive {
		return c, nil
	}
	return c, l.replaceArchive(ctx, old, &c, states)
}

// replaceArchive checks the new archive of c, and keeps the old one as an earlier one if needed.
func (l Log) replaceArchive(ctx context.Context, old metadata.Retention, c *Changed, states []metadata.PartitionState) error {
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	stores := &stores{open: l.Open}
	defer stores.close()
	next := &c.Retention
	warning, err := l.checkArchive(ctx, stores, *next)
	if err != nil {
		return err
	}
	if warning != "" {
		c.Warnings = append(c.Warnings, warning)
	}
	if old.Archive == "" || l.hasTrimmed(ctx, stores, *next, states) {
		return nil
	}
	kept := metadata.EarlierArchive{Address: old.Archive, ClusterKey: l.Cluster.Key}
	for _, s := range states {
		kept.Cuts = append(kept.Cuts, s.Start-1)
	}
	next.Earlier = slices.DeleteFunc(slices.Clone(old.Earlier), func(e metadata.EarlierArchive) bool {
		return e.Address == kept.Address && e.ClusterKey == kept.ClusterKey
	})
	next.Earlier = append(next.Earlier, kept)
	c.Warnings = append(c.Warnings, fmt.Sprintf("keep %s: it stays in use for the trimmed transactions that the new archive lacks", old.Archive))
	return nil
}
