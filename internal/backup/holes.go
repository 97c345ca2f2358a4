package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// passHole moves the end of a partition to last, if all transactions up to there are in a hole.
func (s *State) passHole(p txn.Partition, last txn.ID) {
	if e := &s.Ends[p]; last > e.Last && s.Holes.Covers(hole.Of(p, e.Last+1, last)) {
		*e = End{Last: last, Time: e.Time, Complete: e.Complete}
	}
}

// Readable returns the first ID of a range that can't be read, or the ID after the range. It skips no hole.
func (r *Reader) Readable(ctx context.Context, ids hole.Range) (txn.ID, error) {
	next := ids.First
	o := ReadOptions{From: make([]txn.ID, r.Partitions), To: slices.Repeat([]txn.ID{txn.None}, r.Partitions)}
	o.From[ids.Partition] = ids.First
	o.To[ids.Partition] = ids.Last
	err := r.Skipping(nil).Read(ctx, o, func(_ record.Frame, s record.Span) error {
		if s.First == next {
			next = s.Last + 1
		}
		return nil
	})
	if asDamage(err) != nil || errors.Is(err, ErrNeedsEarlier) {
		err = nil
	}
	return next, err
}

// Skipping returns a reader that skips other holes than those of the manifest. Even without packs, a
// lost object counts only if it had a wanted record.
func (r *Reader) Skipping(holes hole.List) *Reader {
	other := *r
	other.Holes = holes
	other.skipping = true
	return &other
}

// addHoles puts those holes of the log into the manifest that this backup has, too. A second backup
// may be the only one with their transactions, so it must keep checking them.
func (c *copier) addHoles(ctx context.Context, log waltz.Retention) error {
	c.mu.Lock()
	news := c.w.Holes.With(c.spared...).Outside(log.Holes...)
	c.mu.Unlock()
	if len(news) == 0 {
		return nil
	}
	stored, err := Open(ctx, c.r.store)
	if err != nil {
		return err
	}
	for _, h := range news {
		if !c.r.isAt(log.Archive) {
			next, err := stored.Readable(ctx, h)
			if err != nil {
				return err
			}
			if next > h.Last {
				c.spare(h)
				continue
			}
		}
		c.mu.Lock()
		c.w.Holes = c.w.Holes.With(h)
		c.w.Packs = true // a restored log can read what precedes a hole only from packs
		c.w.newManifest = true
		c.mu.Unlock()
	}
	return nil
}

func (c *copier) spare(h hole.Range) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spared = c.spared.With(h)
}

// passHole moves the chain over the hole at the end of a partition. It reports whether there is one.
func (c *copier) passHole(ctx context.Context, p txn.Partition) (_ End, passed bool, _ error) {
	log, err := c.r.retention(ctx)
	if err == nil {
		err = c.addHoles(ctx, log)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	h, found := c.w.Holes.At(p, c.w.Ends[p].Last+1)
	if found {
		c.w.passHole(p, h.Last)
		c.w.newManifest = true // only an object with a state may have a gap
	}
	return c.w.Ends[p], found, err
}
