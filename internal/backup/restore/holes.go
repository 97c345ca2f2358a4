package restore

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// loss is what a restore lacks if it keeps all that it can.
type loss struct {
	holes hole.List
	ends  []txn.ID // by partition
}

// planHoles lets the plan skip the holes of the backup. Unless the request allows holes, it looks only
// up to those that the backup's log had accepted.
func (p *Plan) planHoles(ctx context.Context) error {
	accepted := p.Backup.Holes
	if !p.request.AllowHoles && len(accepted) == 0 {
		return nil
	}
	l, err := p.findLoss(ctx, p.Backup, p.request.AllowHoles)
	if err != nil {
		return err
	}
	if news := accepted.Outside(l.holes...); len(news) > 0 && !p.request.AllowHoles {
		return &backup.DamageError{Store: p.Address, Object: "no pack", Reason: "has " + news.String()}
	}
	skipped := l.holes
	for part, last := range p.Backup.Last() {
		skipped = skipped.With(hole.Of(txn.Partition(part), l.ends[part]+1, last))
	}
	p.Backup = p.Backup.Skipping(skipped)
	p.ends = l.ends
	return nil
}

// findLoss reads the packs: all, or those up to the accepted holes.
func (p *Plan) findLoss(ctx context.Context, b *backup.Reader, all bool) (loss, error) {
	p.request.Status("looking for holes in the backup")
	l := loss{ends: b.Last()}
	packs := readerOf(p.archives, nil)
	if b.Retention != nil && b.Retention.Discard { // such a log reads no packs
		packs = readerOf(nil, nil)
	}
	for i, first := range b.First() {
		ids := hole.Of(txn.Partition(i), first, l.ends[i])
		if !all {
			ids.Last = min(ids.Last, b.Holes.End(ids.Partition)-1)
		}
		var gaps hole.List
		for _, part := range slices.Concat(b.Holes.Within(ids), b.Holes.Outside(ids)) {
			verify := func(record.Frame) {}
			if p.request.Adopt && !all && !b.Holes.Covers(part) { // an adoption must be quick
				verify = nil
			}
			found, err := packs.Gaps(ctx, part, verify)
			if err != nil {
				return l, err
			}
			gaps = gaps.With(found...)
		}
		if err := l.add(ctx, b, gaps, all); err != nil {
			return l, err
		}
	}
	return l, nil
}

// add adds the gaps in one partition's packs. Storage nodes can't have a hole, so small objects can
// stand in for packs only above the last one.
func (l *loss) add(ctx context.Context, b *backup.Reader, gaps hole.List, mayCut bool) error {
	for i, gap := range slices.Backward(gaps) {
		lost, err := b.Readable(ctx, gap)
		if err != nil {
			return err
		}
		if lost > gap.Last {
			continue
		}
		after, err := readableFrom(ctx, b, hole.Of(gap.Partition, lost+1, gap.Last))
		if err != nil {
			return err
		}
		if end := &l.ends[gap.Partition]; mayCut && lost-gap.First > *end+1-after {
			*end = lost - 1 // more precedes the damage within the gap than follows it
			continue
		}
		gaps[i].Last = after - 1
		l.holes = l.holes.With(gaps[:i+1]...)
		break
	}
	return nil
}

// readableFrom returns the lowest ID from which the rest of a range can be read. It is a binary search.
func readableFrom(ctx context.Context, b *backup.Reader, ids hole.Range) (txn.ID, error) {
	for ids.First <= ids.Last {
		middle := ids.First + (ids.Last-ids.First)/2
		switch lost, err := b.Readable(ctx, hole.Of(ids.Partition, middle, ids.Last)); {
		case err != nil:
			return txn.None, err
		case lost > ids.Last:
			ids.Last = middle - 1
		default:
			ids.First = lost + 1
		}
	}
	return ids.First, nil
}

// cutAtLoss ends the partitions where planHoles has decided, and warns of what the log will lack.
func (p *Plan) cutAtLoss() {
	for part, end := range p.ends {
		if end < p.Cut[part] {
			p.warnf("the backup is damaged near its end: partition %d loses its transactions from %d on", part, end+1)
			p.Cut[part] = end
			p.Complete = 0
		}
	}
	if holes := holesUpTo(p.Backup.Holes, p.Cut); len(holes) > 0 {
		p.warnf("the log will lack %s. Views and services that have applied them continue, and no other can become complete: "+
			"waltz view check tells which", holes)
	}
}

// warnOfNeedlessLoss says how many more transactions a restore with holes would keep.
func (p *Plan) warnOfNeedlessLoss(ctx context.Context) error {
	l, err := p.findLoss(ctx, p.Backup.Uncut(), true)
	if err != nil {
		return err
	}
	if least := p.Lost(l.ends, l.holes); least.sum() < p.Lost(p.Cut, holesUpTo(p.Backup.Holes, p.Cut)).sum() {
		p.warnf("with --allow-holes instead of --accept-data-loss, the damage costs only %s", least.describe("transaction"))
	}
	return nil
}

// Lost counts the transactions of the backup that a log with some cut and holes lacks.
func (p *Plan) Lost(cut []txn.ID, holes hole.List) PerPartition {
	lost := Lost(p.Backup.Uncut(), cut)
	for _, h := range holes {
		lost[h.Partition] += int64(h.Last - h.First + 1)
	}
	return lost
}

func holesUpTo(all hole.List, cut []txn.ID) (holes hole.List) {
	for p, last := range cut {
		holes = append(holes, all.Within(hole.Of(txn.Partition(p), 0, last))...)
	}
	return holes
}
