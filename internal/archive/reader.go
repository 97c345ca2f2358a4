package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Source is an archive that has a part of a log's history.
type Source struct {
	*Archive
	// Cuts has, for each partition, the last ID that is of this log. It may lie inside a pack.
	// nil means that all are.
	Cuts []txn.ID
}

// Cut returns the last transaction of a partition that can be of this log.
func (s *Source) Cut(p txn.Partition) txn.ID {
	switch {
	case s.Cuts == nil:
		return math.MaxInt64
	case int(p) >= len(s.Cuts):
		return txn.None
	}
	return s.Cuts[p]
}

// ReaderOptions say what a [Reader] reads.
type ReaderOptions struct {
	// Current is the archive to which the log's packs are added. It may be nil.
	Current *Archive
	// Earlier are archives of the log's ancestors, or that it had before, the oldest first.
	Earlier []Source
	// First has, for each partition, the ID from which [Reader.At] searches. nil means 0.
	First []txn.ID
	// Holes are lost. [Reader.At] searches around them, and [Reader.Stamps] needs no entries for them.
	Holes hole.List
	// CacheBytes bounds the indexes and the records read ahead. The default is 64 MiB, or less under a memory limit.
	CacheBytes int64
}

// Reader reads the records of a log from its archives. It asks the current one first, and then the
// earlier ones, so any sound copy serves. It never writes, and has no goroutines. Its methods may be
// called concurrently.
//
// An error is a [*DamageError] if no archive has a sound copy. It wraps [ErrUnreachable] if one of
// them could not be asked.
type Reader struct {
	sources []*Source // the newest first
	first   []txn.ID
	holes   hole.List
	cache   cache
}

// NewReader returns a reader. It sends no request.
func NewReader(o ReaderOptions) *Reader {
	r := &Reader{first: o.First, holes: o.Holes, cache: cache{bytesMax: cmp.Or(o.CacheBytes, int64(membudget.Fit(64<<20)))}}
	if o.Current != nil {
		r.sources = append(r.sources, &Source{Archive: o.Current})
	}
	for _, s := range slices.Backward(o.Earlier) {
		r.sources = append(r.sources, &s)
	}
	return r
}

// Read returns verified records from first on, at most up to last. It returns at least one, and
// more only within bytesMax. The caller owns the frame. While a caller continues where it has
// stopped, the reader fetches ever larger ranges.
func (r *Reader) Read(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	if p < 0 || first < 0 || first > last {
		return nil, fmt.Errorf("read transactions %d to %d of partition %d from the archive: there is no such range", first, last, p)
	}
	e := r.cache.get(false, func(e *extent) bool { return e.records != nil && e.has(p, first) && first <= e.source.Cut(p) })
	if e == nil {
		var err error
		if e, err = r.fetch(ctx, p, first, last, bytesMax); err != nil {
			return nil, err
		}
	}
	skip := e.blocks[e.blocks.of(first)].offset - e.blocks[0].offset
	return slices.Clone(part(e.records[skip:], first, min(last, e.source.Cut(p)), bytesMax)), nil
}

// fetch returns an extent with the record first, and caches it.
func (r *Reader) fetch(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (*extent, error) {
	size := int64(bytesMax)
	// If the cache is too small for all readers, it has lost this extent, and ranges stay small.
	before := r.cache.get(true, func(e *extent) bool { return e.records != nil && e.has(p, first-1) })
	if before != nil {
		size = max(size, min(4*int64(len(before.records)), r.cache.bytesMax/8))
		last = math.MaxInt64
	}
	var found *extent
	read := func(whole *extent) error {
		x := whole.blocks
		blocks := x[x.of(first) : x.of(min(last, whole.pack.Last))+1].within(min(size, rangeBytesMax))
		records, n, err := whole.source.fetch(ctx, whole.pack, blocks, nil)
		if n == 0 {
			return err
		}
		found = &extent{whole.source, whole.pack, slices.Clone(blocks[:n]), records}
		r.cache.put(found)
		return nil
	}
	whole := r.cache.get(false, func(e *extent) bool { return e.records == nil && e.has(p, first) && first <= e.source.Cut(p) })
	if whole != nil {
		switch err := read(whole); {
		case err == nil:
			return found, nil
		case len(r.sources) == 1 && !IsDamage(err):
			return nil, err
		}
		r.cache.get(true, func(e *extent) bool { return e == whole }) // a repair may list another pack
	}
	err := r.search(ctx, p, first, func(s *Source, e entry) error {
		x, err := s.index(ctx, e.Pack)
		if err != nil {
			return err
		}
		whole := &extent{source: s, pack: e.Pack, blocks: x}
		r.cache.put(whole)
		return read(whole)
	})
	return found, err
}

// search calls use with the entry for an ID in one archive after the other, until it succeeds. At
// last, it tries packs that have lost their entries.
func (r *Reader) search(ctx context.Context, p txn.Partition, id txn.ID, use func(*Source, entry) error) error {
	var failure error
	gaps := map[*Source]*DamageError{}
	for _, s := range r.sources {
		if id > s.Cut(p) {
			continue
		}
		e, err := s.find(ctx, p, id)
		if d, ok := errors.AsType[*DamageError](err); ok {
			gaps[s] = d
			continue
		}
		if err == nil {
			err = use(s, e)
		}
		if err == nil {
			return nil
		}
		failure = weightier(failure, err)
	}
	for _, s := range slices.Backward(r.sources) {
		d := gaps[s]
		if d == nil {
			continue
		}
		e, err := s.findPack(ctx, p, d.First, id)
		if IsDamage(err) && d.First > 0 { // the entry before the gap may lie inside a longer pack
			e, err = s.findPack(ctx, p, 0, id)
		}
		if err == nil {
			err = use(s, e)
		} else if IsDamage(err) {
			err = s.missing(ctx, d)
		}
		if err == nil {
			return nil
		}
		failure = weightier(failure, err)
	}
	if failure == nil {
		return &DamageError{Store: "no store", Object: "their archive", Reason: reasonMissing, Partition: p, First: id, Last: txn.None, Unlisted: true}
	}
	return failure
}

// weightier returns the error that a caller must hear of. Damage is only certain if every archive
// has answered, and says more than a gap in an archive that may never have had the range.
func weightier(old, err error) error {
	weight := func(err error) int {
		switch d, damaged := errors.AsType[*DamageError](err); {
		case err == nil:
			return 0
		case damaged && d.Unlisted:
			return 1
		case damaged:
			return 2
		}
		return 3
	}
	if weight(err) < weight(old) {
		old, err = err, old
	} else if weight(err) == weight(old) {
		return old
	}
	if IsDamage(old) && !IsDamage(err) { // the archive that does not answer may never have had the range
		return fmt.Errorf("%w; and %s", err, old.Error())
	}
	return err
}
