package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
)

const (
	// packReadsMax is how many partitions' packs are read at a time.
	packReadsMax = 8
	// firstReadBytes is small, because a read up to a time may want only a few records.
	firstReadBytes = 64 << 10
)

// eachPartition calls do for the partitions, several at a time. It stops at the first error.
func eachPartition(ctx context.Context, partitions, limit int, do func(context.Context, txn.Partition) error) error {
	err := parallel.Each(ctx, partitions, limit, func(ctx context.Context, p txn.Partition) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return do(ctx, p)
	})
	return cmp.Or(err, ctx.Err())
}

// packsOf returns the packs of a partition, from the one that has the ID first to the last one. They
// must reach the ID last. For a gap or a damaged entry, it returns a [*DamageError] and continues.
// Any other error ends it. It skips holes.
func packsOf(ctx context.Context, a *archive.Archive, holes hole.List, p txn.Partition, first, last txn.ID) iter.Seq2[archive.Pack, error] {
	return packsWithin(ctx, a, holes.Outside(hole.Of(p, first, math.MaxInt64)), last)
}

// packsUpTo is like packsOf, but ends with a range.
func packsUpTo(ctx context.Context, a *archive.Archive, holes hole.List, r Range) iter.Seq2[archive.Pack, error] {
	return packsWithin(ctx, a, holes.Outside(hole.Range(r)), r.Last)
}

func packsWithin(ctx context.Context, a *archive.Archive, parts []hole.Range, last txn.ID) iter.Seq2[archive.Pack, error] {
	return func(yield func(archive.Pack, error) bool) {
		for _, rest := range parts {
			for k, err := range a.Packs(ctx, rest.Partition, rest.First) {
				err = fromArchive(err, last)
				d := asDamage(err)
				if rest.First = k.Last + 1; d != nil {
					d.Range.Last = min(d.Range.Last, rest.Last)
					rest.First = d.Range.Last + 1
				}
				if !yield(k, err) || err != nil && d == nil {
					return
				}
				if rest.First > rest.Last {
					break
				}
			}
			rest.Last = min(rest.Last, last)
			if rest.First <= rest.Last && !yield(archive.Pack{}, lacking(a, Range(rest))) {
				return
			}
		}
	}
}

// lacking returns the damage of a catalog that ends too early.
func lacking(store fmt.Stringer, r Range) *DamageError {
	return &DamageError{
		Store: store.String(), Object: fmt.Sprintf("the catalog of partition %d", r.Partition),
		Reason: fmt.Sprintf("lacks transactions %d to %d", r.First, r.Last), Range: &r,
	}
}

// verifyPack reads a whole pack.
func verifyPack(ctx context.Context, a *archive.Archive, k archive.Pack) error {
	return fromArchive(a.Verify(ctx, k), k.Last)
}

// ownFirst returns the first ID of each partition that the backup has without an earlier one.
func (e *chainEnd) ownFirst() []txn.ID {
	if e.base != nil && e.base.whole {
		return make([]txn.ID, e.Partitions)
	}
	return e.chainFirst()
}

// packedEnd returns the ID up to which a partition is read from packs.
type packedEnd func(context.Context, *archive.Archive, txn.Partition) (txn.ID, error)

// checkpointed is the packedEnd that the last checkpoint promises.
func (r *Reader) checkpointed(_ context.Context, _ *archive.Archive, p txn.Partition) (txn.ID, error) {
	if r.base == nil {
		return txn.None, nil
	}
	return r.base.Ends[p].Last, nil
}

// lastPacked is the packedEnd that the catalog has now.
func lastPacked(ctx context.Context, a *archive.Archive, p txn.Partition) (txn.ID, error) {
	k, err := a.End(ctx, p)
	if d, damaged := errors.AsType[*archive.DamageError](err); damaged {
		return d.First - 1, nil
	}
	return k.Last, fromArchive(err, txn.None)
}

// readPacks takes records from packs. Damage stops only its own partition, and is noted in s.
func (r *Reader) readPacks(ctx context.Context, s *selection, end packedEnd) error {
	a := archive.New(r.store, r.ClusterKey)
	packs := archive.NewReader(archive.ReaderOptions{Current: a})
	turn := make(chan struct{}, 1) // guards all of s but a partition's own elements of slices
	return eachPartition(ctx, r.Partitions, packReadsMax, func(ctx context.Context, p txn.Partition) error {
		if s.ended[p] {
			return nil
		}
		last, err := end(ctx, a, p)
		for size := firstReadBytes; err == nil && s.wants(p, last); size = frameBytes {
			var f frame
			f.bytes, err = packs.Read(ctx, p, s.next[p], min(last, s.to[p]), size)
			if err == nil {
				f, err = checkFrame(f.bytes)
			}
			if d := asDamage(fromArchive(err, last)); d != nil {
				return limited(ctx, turn, func() error {
					if s.damage[p] == nil {
						s.damage[p] = d
					}
					return nil
				})
			}
			if err != nil {
				return fromArchive(err, last)
			}
			err = limited(ctx, turn, func() error { return s.offer(f) })
		}
		return err
	})
}

// belowTimeInPacks returns IDs up to a state whose records are not later than t. It reads one block
// of a pack in each partition that ends later there.
func (r *Reader) belowTimeInPacks(ctx context.Context, t txn.Timestamp, s *State) ([]txn.ID, error) {
	packs := archive.NewReader(archive.ReaderOptions{Current: archive.New(r.store, r.ClusterKey)})
	first := r.ownFirst()
	cut := s.Last()
	err := eachPartition(ctx, r.Partitions, packReadsMax, func(ctx context.Context, p txn.Partition) error {
		if s.Ends[p].Time <= t || cut[p] < first[p] {
			return nil
		}
		id, err := packs.At(ctx, p, t, cut[p])
		if archive.IsDamage(err) { // the time may be before the first pack; otherwise Read finds the damage
			id = first[p]
			err = nil
		}
		cut[p] = max(id, first[p]) - 1
		return fromArchive(err, cut[p])
	})
	return cut, err
}
