package archive

import (
	"context"
	"errors"
	"sort"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// locate returns the entry for an ID, and its archive.
func (r *Reader) locate(ctx context.Context, p txn.Partition, id txn.ID) (source *Source, found entry, err error) {
	err = r.search(ctx, p, id, func(s *Source, e entry) error {
		source = s
		found = e
		return nil
	})
	return source, found, err
}

// Stamps returns the session map of a partition from ID 0 to last. It reads few entries, and no pack.
// Where a hole has taken the stamps with it, it gets that of a neighbor. A view that ends there may then
// be refused, but none is accepted by mistake.
func (r *Reader) Stamps(ctx context.Context, p txn.Partition, last txn.ID) (session.Map, error) {
	var all session.Map
	for last >= 0 {
		_, e, err := r.locate(ctx, p, last)
		if h, lost := r.holes.At(p, last); lost && IsDamage(err) {
			last = h.First - 1
			continue
		}
		if err != nil {
			return nil, err
		}
		all = joinStamps(e.stamps.Cut(last), all)
		last = all[0].First - 1
	}
	if len(all) > 0 {
		all[0].First = 0
	}
	return all, nil
}

// At returns the first ID up to last whose time is t or later, or last+1 if there is none. Like a
// storage node, it assumes that times don't fall. Damage fails it only if the answer may lie there.
// It uses no cache, so the health check can tell by it whether the store answers.
func (r *Reader) At(ctx context.Context, p txn.Partition, t txn.Timestamp, last txn.ID) (txn.ID, error) {
	// All below low are earlier than t, and none above high is.
	low := txn.ID(0)
	if int(p) < len(r.first) {
		low = r.first[p]
	}
	for high := last; low <= high; {
		s, k, err := r.probe(ctx, p, low, high)
		if err != nil {
			return txn.None, err
		}
		end := min(k.Last, s.Cut(p), high)
		if k.FirstTime >= t {
			high = k.First - 1
			continue
		}
		if k.LastTime >= t {
			id, err := r.atInPack(ctx, s, k, t)
			if err != nil || id <= end {
				return id, err
			}
		}
		low = end + 1
	}
	return low, nil
}

// probe returns a pack with an ID between low and high, as near to their middle as damage allows.
func (r *Reader) probe(ctx context.Context, p txn.Partition, low, high txn.ID) (*Source, Pack, error) {
	middle := low + (high-low)/2
	below := middle - 1
	above := middle
	for {
		id := above
		if above > high {
			id = below
		}
		s, k, err := r.packAt(ctx, p, id)
		d, damaged := errors.AsType[*DamageError](err)
		if !damaged {
			return s, k, err
		}
		below = min(below, d.First-1)
		above = max(above, d.Last+1)
		if d.Last == txn.None {
			above = high + 1
		}
		if below < low && above > high {
			return nil, Pack{}, err
		}
	}
}

// packAt is like locate, but a hole is damage even if it has an entry.
func (r *Reader) packAt(ctx context.Context, p txn.Partition, id txn.ID) (*Source, Pack, error) {
	if h, lost := r.holes.At(p, id); lost {
		return nil, Pack{}, &DamageError{Store: "no store", Object: "their pack", Reason: reasonMissing, Partition: p, First: h.First, Last: h.Last}
	}
	s, e, err := r.locate(ctx, p, id)
	return s, e.Pack, err
}

// atInPack returns the first ID of a pack whose time is t or later, or the ID after the pack.
func (r *Reader) atInPack(ctx context.Context, s *Source, k Pack, t txn.Timestamp) (txn.ID, error) {
	x, err := s.index(ctx, k)
	if err != nil {
		return txn.None, err
	}
	i := sort.Search(len(x)-1, func(i int) bool { return x[i].lastTime >= t })
	records, _, err := s.fetch(ctx, k, x[i:i+1], nil)
	if err != nil {
		return txn.None, err
	}
	for rec := range records.Trusted() {
		if rec.Time >= t {
			return rec.ID, nil
		}
	}
	return k.Last + 1, nil
}
