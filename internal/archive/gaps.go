package archive

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Gaps returns the parts of a range that no archive has in a sound pack. A pack needs no entry. It
// fetches whole packs, and passes their records to take, which must not keep them. If take is nil, it
// reads only their indexes. An archive that can't be asked is an error, and never a gap.
func (r *Reader) Gaps(ctx context.Context, ids hole.Range, take func(record.Frame)) (gaps hole.List, _ error) {
	p := ids.Partition
	for id := ids.First; id <= ids.Last; {
		var next txn.ID
		err := r.search(ctx, p, id, func(s *Source, e entry) error {
			next = min(e.Last, s.Cut(p)) + 1
			if take != nil {
				return s.Scan(ctx, e.Pack, take)
			}
			_, err := s.index(ctx, e.Pack)
			return err
		})
		if IsDamage(err) {
			next, err = r.nextPack(ctx, p, id, ids.Last+1)
			gaps = gaps.With(hole.Of(p, id, next-1))
		}
		if err != nil {
			return nil, err
		}
		id = next
	}
	return gaps, nil
}

// nextPack returns the first ID above id at which a pack of any archive begins, but at most limit.
func (r *Reader) nextPack(ctx context.Context, p txn.Partition, id, limit txn.ID) (txn.ID, error) {
	for _, s := range r.sources {
		if id >= s.Cut(p) {
			continue
		}
		for name, err := range s.names(ctx, s.dataDir(p), id+1, pageNames) {
			if err != nil {
				return txn.None, err
			}
			if first, _, ok := parsePackName(name); ok && first > id {
				limit = min(limit, first)
				break
			}
		}
	}
	return limit, nil
}
