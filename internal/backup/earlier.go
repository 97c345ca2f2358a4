package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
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
// the store at an address. moved are addresses that are tried before the stored ones. If it fails,
// those that were opened stay so.
func (r *Reader) OpenEarlier(ctx context.Context, open func(address string) (Store, error), moved ...string) error {
	moved = slices.Clone(moved)
	for range earlierMax {
		if r.Needs() == nil {
			return nil
		}
		if err := r.findEarlier(ctx, open, slices.Concat(moved, []string{r.Earlier.Address})); err != nil {
			return r.useOwnPacks(ctx, fmt.Errorf("%w: %s needs the backup in %s: %w", ErrNeedsEarlier, r.store, r.Earlier.Address, err))
		}
		moved = slices.DeleteFunc(moved, func(address string) bool { return address == r.earlierAddress })
		r = r.earlier
	}
	return fmt.Errorf("%w: more than %d backups depend on each other, such as %s", ErrNeedsEarlier, earlierMax, r.store)
}

// findEarlier takes the first of some backups that has the transactions up to Begin.
func (r *Reader) findEarlier(ctx context.Context, open func(string) (Store, error), addresses []string) error {
	var failures []error
	for _, address := range addresses {
		earlier, err := r.openNeeded(ctx, open, address)
		if err == nil {
			r.earlier = earlier
			r.earlierAddress = address
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func (r *Reader) openNeeded(ctx context.Context, open func(string) (Store, error), address string) (*Reader, error) {
	s, err := open(address)
	if err != nil {
		return nil, err
	}
	earlier, err := Open(ctx, s)
	if asDamage(err) != nil { // the damage may be after the cuts
		earlier, _, err = OpenIntact(ctx, s)
	}
	switch needed := r.Earlier; {
	case err != nil:
		return nil, err
	case earlier.ClusterKey != needed.ClusterKey || earlier.Partitions != len(needed.Cuts):
		return nil, fmt.Errorf("%s has the log %s instead of %s", s, earlier.ClusterKey, needed.ClusterKey)
	case !AtMost(needed.Cuts, earlier.Last()):
		return nil, fmt.Errorf("%s ends before the transactions at which the later backup begins", s)
	}
	return earlier, earlier.checkHistory(ctx, r.Begin)
}

// checkHistory returns an error if the backup has other transactions than those after which a later
// one begins. The cluster key does not show that: a log keeps it when it loses transactions.
func (r *Reader) checkHistory(ctx context.Context, begin []End) error {
	o := ReadOptions{From: r.ownFirst(), To: slices.Repeat([]txn.ID{txn.None}, r.Partitions)}
	for p, e := range begin {
		if e.Last >= o.From[p] && e.Stamp != r.Ends[p].Stamp { // one session writes one history
			o.From[p] = e.Last
			o.To[p] = e.Last
		}
	}
	if slices.Max(o.To) == txn.None {
		return nil
	}
	err := r.Read(ctx, o, func(_ record.Frame, s record.Span) error {
		if s.LastStamp == begin[s.Partition].Stamp {
			return nil
		}
		return fmt.Errorf("%s has another history of the log at transaction %d of partition %d", r.store, s.Last, s.Partition)
	})
	if asDamage(err) != nil { // a read that needs those transactions comes to it
		return nil //nolint:nilerr // see above
	}
	return err
}

// useOwnPacks makes the reader whole if its packs have all transactions up to Begin, and otherwise
// returns unmet. The only checkpoint that says so may have been lost after the earlier backup was
// deleted.
func (r *Reader) useOwnPacks(ctx context.Context, unmet error) error {
	a := archive.New(r.store, r.ClusterKey)
	err := eachPartition(ctx, r.Partitions, packReadsMax, func(ctx context.Context, p txn.Partition) error {
		reach, err := a.Reach(ctx, p, 0)
		if err == nil && reach <= r.Begin[p].Last {
			return unmet
		}
		return err
	})
	if err != nil {
		return err
	}
	base := checkpoint{position: r.start()}
	if r.base != nil {
		base = *r.base
	}
	base.whole = true
	r.base = &base
	return nil
}

// Archives returns the earlier backups that this one needs, the oldest first, where
// [Reader.OpenEarlier] has found them. Their cuts say what this log has of each.
func (r *Reader) Archives() []metadata.EarlierArchive {
	var all []metadata.EarlierArchive
	for cuts := r.Last(); r.earlier != nil; r = r.earlier {
		e := *r.Earlier
		e.Address = r.earlierAddress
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
	err := r.earlier.Skipping(s.holes).Read(ctx, o, func(f record.Frame, span record.Span) error { return s.offer(frame{span, f}) })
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
	earlier, err := r.earlier.Skipping(r.Holes).TimeCut(ctx, t)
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
