package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/record"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
)

// earlierMax ends a circle of backups that name each other.
const earlierMax = 100

// Needs returns the earlier backup that has the beginning of the log, or nil if this one is whole.
func (e *chainEnd) Needs() *metadata.EarlierArchive {
	if e.base != nil && e.base.whole {
		return nil
	}
	return e.Earlier
}

// OpenEarlier opens the backups that this one needs, so that reads span all of them. open returns
// the store at an address. If it fails, those that were opened stay so.
func (r *Reader) OpenEarlier(ctx context.Context, open func(address string) (Store, error)) error {
	for range earlierMax {
		needed := r.Needs()
		if needed == nil {
			return nil
		}
		earlier, err := openNeeded(ctx, needed, open)
		if err != nil {
			return fmt.Errorf("%w: %s needs the backup in %s: %w", ErrNeedsEarlier, r.store, needed.Address, err)
		}
		r.earlier = earlier
		r = earlier
	}
	return fmt.Errorf("%w: more than %d backups depend on each other, such as %s", ErrNeedsEarlier, earlierMax, r.store)
}

func openNeeded(ctx context.Context, needed *metadata.EarlierArchive, open func(string) (Store, error)) (*Reader, error) {
	s, err := open(needed.Address)
	if err != nil {
		return nil, err
	}
	r, err := Open(ctx, s)
	if asDamage(err) != nil { // the damage may be after the cuts
		r, _, err = OpenIntact(ctx, s)
	}
	switch {
	case err != nil:
		return nil, err
	case r.ClusterKey != needed.ClusterKey || r.Partitions != len(needed.Cuts):
		return nil, fmt.Errorf("%s has the log %s instead of %s", s, r.ClusterKey, needed.ClusterKey)
	case !AtMost(needed.Cuts, r.Last()):
		return nil, fmt.Errorf("%s ends before the transactions at which the later backup begins", s)
	}
	return r, nil
}

// Archives returns the earlier backups that this one needs, the oldest first, as far as
// [Reader.OpenEarlier] has found them. Their cuts say what this log has of each.
func (r *Reader) Archives() []metadata.EarlierArchive {
	var all []metadata.EarlierArchive
	for cuts := r.Last(); r != nil && r.Needs() != nil; r = r.earlier {
		e := *r.Needs()
		cuts = lowest(cuts, e.Cuts)
		e.Cuts = cuts
		all = append(all, e)
	}
	slices.Reverse(all)
	return all
}

// lowest returns the lower ID of each partition.
func lowest(a, b []txn.ID) []txn.ID {
	low := make([]txn.ID, len(a))
	for p := range a {
		low[p] = min(a[p], b[p])
	}
	return low
}

func (r *Reader) needsEarlier() error {
	return fmt.Errorf("%w: the first transactions of the log are not in %s, but in %s", ErrNeedsEarlier, r.store, r.Earlier.Address)
}

// readEarlier takes the records that only the earlier backup has.
func (r *Reader) readEarlier(ctx context.Context, s *selection) error {
	if r.Needs() == nil || s.wantsNoneOf(new(r.origin())) {
		return nil
	}
	if r.earlier == nil {
		return r.needsEarlier()
	}
	o := ReadOptions{From: slices.Clone(s.next), To: lowest(s.to, r.Earlier.Cuts), Until: s.until}
	if !AtMost(r.earlier.First(), o.From) {
		return fmt.Errorf("%w: %s lacks the first transactions of the log", ErrNeedsEarlier, r.earlier.store)
	}
	err := r.earlier.Read(ctx, o, func(f record.Frame, span record.Span) error { return s.offer(frame{span, f}) })
	for i, last := range o.To {
		if p := txn.Partition(i); err == nil && s.wants(p, last) { // it has reached Until
			s.end(p)
		}
	}
	return err
}

// belowTimeInEarlier lowers a cut where the time t is before the beginning of the chain.
func (r *Reader) belowTimeInEarlier(ctx context.Context, t txn.Timestamp, cut []txn.ID) ([]txn.ID, error) {
	later := func(e End) bool { return e.Time > t }
	if r.Needs() == nil || !slices.ContainsFunc(r.Begin, later) {
		return cut, nil
	}
	if r.earlier == nil {
		return nil, r.needsEarlier()
	}
	earlier, err := r.earlier.TimeCut(ctx, t)
	if err != nil {
		return nil, err
	}
	for p, e := range r.Begin {
		if later(e) {
			cut[p] = min(earlier[p], e.Last)
		}
	}
	return cut, nil
}
