package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// errPackFull ends the read for a pack.
var errPackFull = errors.New("the pack is full")

// draft is a pack that is being built.
type draft struct {
	archive.Builder
	rest  Range         // what may still be added
	stamp txn.SessionID // of the record before rest, or 0
	size  int64         // the pack ends with the record that brings it to this size
	room  int64         // bytes that the builder has memory for
}

// add adds the part of a frame that fits.
func (d *draft) add(f frame) error {
	if f.First != d.rest.First {
		return fmt.Errorf("transaction %d has come instead of %d", f.First, d.rest.First)
	}
	if left := d.size - d.Bytes(); f.Last > d.rest.Last || int64(len(f.bytes)) > left {
		f = f.part(f.First, func(r *record.Record, bytes int) bool { return r.ID <= d.rest.Last && int64(bytes) < left })
	}
	if need := d.Bytes() + int64(len(f.bytes)); need > d.room { // append would copy it all five times
		d.room = max(need, min(8*need, d.size+d.size/64))
		d.Grow(d.room)
	}
	if err := d.Add(f.bytes); err != nil {
		return err
	}
	d.rest.First = f.Last + 1
	d.stamp = f.LastStamp
	if d.rest.First > d.rest.Last || d.Bytes() >= d.size {
		return errPackFull
	}
	return nil
}

// pack makes one pack from the first records of a range, of about size bytes at most. stamp is that
// of the record before them, or 0. It returns the pack that the catalog then has there, which may be
// another writer's.
func (k *packer) pack(ctx context.Context, ids Range, stamp txn.SessionID, size int64) (archive.Pack, error) {
	weight := min(size, packMemory)
	if err := k.memory.Acquire(ctx, weight); err != nil {
		return archive.Pack{}, err
	}
	defer k.memory.Release(weight)
	d := &draft{rest: ids, stamp: stamp, size: size}
	err := k.fromLog(ctx, d)
	if err != nil && !final(err) && k.logLacks(ctx, ids.Partition, err) {
		if chainErr := k.fromChain(ctx, d); chainErr == nil {
			err = nil
		} else if ids.First >= k.end.Load().chainFirst()[ids.Partition] { // this backup has no others
			err = fmt.Errorf("%w, and no small object has them: %s", err, chainErr.Error())
		}
	}
	if err != nil {
		return archive.Pack{}, fmt.Errorf("pack partition %d from transaction %d: %w", ids.Partition, ids.First, err)
	}
	made, err := k.archive.Add(ctx, &d.Builder)
	if err != nil {
		return archive.Pack{}, fromArchive(err, ids.Last)
	}
	k.Monitor.update(func(s *Status) { s.Packs++ })
	return made, nil
}

// fromLog fills a draft from the log, and checks that this has the history of the chain.
func (k *packer) fromLog(ctx context.Context, d *draft) error {
	empty := *d
	err := k.copyRecords(ctx, d.rest, d.stamp, d.add)
	if errors.Is(err, errPackFull) {
		err = nil
	}
	// One session writes one history. With another stamp, the log must still have the chain's end.
	if end := k.end.Load().Ends[d.rest.Partition]; d.Bytes() > 0 && d.stamp != end.Stamp {
		if differs := k.compare(ctx, d.rest.Partition, end); differs != nil {
			*d = empty
			return differs
		}
	}
	return err
}

// logLacks reports whether a read has failed because of its records, and not because the partition
// is down. Only then is it worth reading the small objects, which have all other partitions, too.
func (k *packer) logLacks(ctx context.Context, p txn.Partition, err error) bool {
	if errors.Is(err, waltz.ErrTrimmed) {
		return true
	}
	_, err = k.confirmedMark(ctx, p)
	return err == nil
}

// fromChain fills the rest of a draft from small objects.
func (k *packer) fromChain(ctx context.Context, d *draft) error {
	r := &Reader{chainEnd: *k.chainEnd(), store: k.store}
	o := ReadOptions{From: make([]txn.ID, r.Partitions), To: slices.Repeat([]txn.ID{txn.None}, r.Partitions)}
	o.From[d.rest.Partition] = d.rest.First
	o.To[d.rest.Partition] = d.rest.Last
	err := r.readChain(ctx, newSelection(&r.State, o, func(f record.Frame, s record.Span) error { return d.add(frame{s, f}) }))
	switch {
	case errors.Is(err, errPackFull):
		return nil
	case err == nil:
		return fmt.Errorf("the chain ends before transaction %d", d.rest.First)
	}
	return err
}

// mend gives a range of which the catalog has no sound entry its packs. It prefers those that the
// store still has.
func (k *packer) mend(ctx context.Context, ids Range) error {
	for ids.First <= ids.Last {
		made, err := k.archive.Relist(ctx, ids.Partition, ids.First)
		if archive.IsDamage(err) {
			made, err = k.pack(ctx, ids, 0, k.packBytes(&k.end.Load().Manifest))
		}
		if err != nil {
			return fromArchive(err, ids.Last)
		}
		ids.First = made.Last + 1
	}
	return nil
}

// repair makes all packs of a range sound.
func (k *packer) repair(ctx context.Context, ids Range) error {
	if err := k.closeGaps(ctx, ids); err != nil {
		return err
	}
	holes := k.end.Load().Holes
	for listed, err := range packsUpTo(ctx, k.archive, holes, ids) {
		if err != nil {
			return err
		}
		if err = verifyPack(ctx, k.archive, listed); asDamage(err) != nil {
			// The same records give the same pack, which replaces the damaged one. If that begins in a
			// hole, the rest gets a pack of its own.
			first := holes.Next(ids.Partition, listed.First)
			if listed, err = k.pack(ctx, Range{ids.Partition, first, listed.Last}, 0, listed.Bytes); err == nil {
				err = verifyPack(ctx, k.archive, listed)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// closeGaps mends the parts of a range that the catalog lacks.
func (k *packer) closeGaps(ctx context.Context, ids Range) error {
	for _, err := range packsUpTo(ctx, k.archive, k.end.Load().Holes, ids) {
		if d := asDamage(err); d != nil {
			err = k.mend(ctx, Range{ids.Partition, k.end.Load().Holes.Next(ids.Partition, d.Range.First), d.Range.Last})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fill packs the records up to Begin, so that the backup no longer needs the earlier one. Those
// that the storage nodes have come first, because the log can't trim them until they are packed.
func (k *packer) fill(ctx context.Context) error {
	end := k.chainEnd()
	if end.base == nil || end.Needs() == nil || k.filled.Load() {
		return nil
	}
	local := func(ctx context.Context, p txn.Partition) error {
		bounds, err := k.bounds(ctx, p)
		if err != nil {
			return err
		}
		return k.closeGaps(ctx, Range{p, bounds.LocalStart, end.Begin[p].Last})
	}
	rest := func(ctx context.Context, p txn.Partition) error {
		return k.closeGaps(ctx, Range{p, 0, end.Begin[p].Last})
	}
	// One at a time, which leaves memory for new packs.
	if err := eachPartition(ctx, end.Partitions, 1, local); err != nil {
		return err
	}
	if err := eachPartition(ctx, end.Partitions, 1, rest); err != nil {
		return err
	}
	k.filled.Store(true)
	return nil
}
