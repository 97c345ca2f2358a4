package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// CompleteCut returns the last ID of each partition in the latest state that is consistent across
// partitions. It has all that was acknowledged before [State.Complete]. It reads few objects.
// The errors are those of [Reader.Read], and [ErrIncomplete].
func (r *Reader) CompleteCut(ctx context.Context) ([]txn.ID, error) {
	switch point := r.Point; {
	case r.Complete() == 0:
		return nil, ErrIncomplete
	case point == nil:
		return r.TimeCut(ctx, r.Complete())
	case slices.Equal(point.Low, point.Mark) || slices.Equal(point.Mark, point.High):
		return slices.Clone(point.Mark), nil
	}
	for _, h := range r.Holes {
		if h.Last > r.Point.Low[h.Partition] && h.First <= r.Point.High[h.Partition] {
			return slices.Clone(r.Point.Mark), nil
		}
	}
	w := &window{RecoveryPoint: r.Point, entries: make([][]entry, r.Partitions)}
	if err := r.Read(ctx, ReadOptions{From: Next(r.Point.Low), To: r.Point.High}, w.add); err != nil {
		return nil, err
	}
	return w.cut(), nil
}

// TimeCut returns the last ID of each partition before its first record with a later time than t.
func (r *Reader) TimeCut(ctx context.Context, t txn.Timestamp) ([]txn.ID, error) {
	before := func(s *State) bool {
		return !slices.ContainsFunc(s.Ends, func(e End) bool { return e.Time > t })
	}
	if before(&r.State) {
		return r.Last(), nil
	}
	cut, err := r.belowTime(ctx, t, before)
	if err != nil {
		return nil, err
	}
	err = r.Read(ctx, ReadOptions{From: Next(cut), Until: t}, func(_ record.Frame, s record.Span) error {
		cut[s.Partition] = s.Last
		return nil
	})
	return cut, err
}

// belowTime returns IDs at or a little below those of [Reader.TimeCut].
func (r *Reader) belowTime(ctx context.Context, t txn.Timestamp, early func(*State) bool) ([]txn.ID, error) {
	var start position
	var err error
	if r.base != nil && !early(&r.base.State) {
		start = r.base.position
	} else if start, err = r.seek(ctx, early); err != nil {
		return nil, err
	}
	cut, err := r.belowTimeInPacks(ctx, t, &start.State) // after a prune, seek's start may be too late
	if err != nil {
		return nil, err
	}
	for p, e := range r.Ends { // after a salvage, the chain may be past the reader's end
		cut[p] = min(cut[p], e.Last)
	}
	return r.belowTimeInEarlier(ctx, t, cut)
}

// Next returns the first IDs after a cut.
func Next(cut []txn.ID) []txn.ID {
	return xslices.Map(cut, func(last txn.ID) txn.ID { return last + 1 })
}

// window has the transactions that were committed while a recovery point was taken: those above
// Low, up to High.
type window struct {
	*RecoveryPoint
	entries [][]entry // by partition, in order
}

type entry struct {
	time  txn.Timestamp
	cause reaction.Position // its ID is txn.None unless this is the outcome of a reaction
}

func (w *window) add(f record.Frame, s record.Span) error {
	for r := range f.Trusted() {
		cause, ok := reaction.CauseOf(string(r.Key))
		if !ok || int(cause.Partition) >= len(w.entries) {
			cause = reaction.Position{ID: txn.None}
		}
		w.entries[s.Partition] = append(w.entries[s.Partition], entry{r.Time, cause})
	}
	return nil
}

// cut returns Mark, and what may precede its transactions. The partitions did not answer at the
// same instant, so one that was late may have a transaction that follows one above another's mark.
// Two rules add those:
//
//   - The outcome of a reaction names its cause. That holds whatever the clocks say.
//   - A transaction that precedes another has an earlier time, if the servers' clocks agree. If
//     they don't, this rule errs only within the window. It adds no outcome without its cause.
func (w *window) cut() []txn.ID {
	var latest txn.Timestamp
	for p, entries := range w.entries {
		for _, e := range entries[:w.Mark[p]-w.Low[p]] {
			latest = max(latest, e.time)
		}
	}
	cut := slices.Clone(w.Low)
	needed := slices.Clone(w.Mark)
	for grown := true; grown; {
		grown = false
		for p, entries := range w.entries {
			for _, e := range entries[cut[p]-w.Low[p]:] {
				earlier := e.time < latest && e.cause.ID <= cut[e.cause.Partition]
				if cut[p] >= needed[p] && !earlier {
					break
				}
				needed[e.cause.Partition] = max(needed[e.cause.Partition], e.cause.ID)
				cut[p]++
				grown = true
			}
		}
	}
	return cut
}

// AsOf returns the backup as it was with its last recovery point that has the time t or an earlier
// one. Without packs, it may read the whole backup. Where small objects were pruned, only the points
// of checkpoints remain. The errors are those of [Reader.Read], and [ErrIncomplete].
func (r *Reader) AsOf(ctx context.Context, t txn.Timestamp) (*Reader, error) {
	if r.Point != nil && r.Point.Time <= t {
		return r, nil
	}
	var found *Reader
	passed := false
	last := r.Last()
	visit := func(p *position) bool {
		passed = p.Complete() > t
		if p.Point != nil && !passed && AtMost(p.Point.High, last) {
			found = new(*r)
			found.position = *p
			found.Holes = r.Holes
		}
		return !passed || !r.Packs // the clock may still be set back
	}
	var err error
	if r.Packs {
		err = r.walkNear(ctx, t, visit)
	} else {
		err = r.walk(ctx, r.chainFirst(), visit)
	}
	if err != nil && (asDamage(err) == nil || !passed && !r.salvaged) {
		return nil, err
	}
	if found == nil {
		return nil, ErrIncomplete
	}
	return found, nil
}

// walkNear calls visit with some positions that lead up to a time of the backup's clock, until that
// returns false. It searches, so it assumes that the clock was not set back. A damaged object only
// costs recovery points.
func (r *Reader) walkNear(ctx context.Context, t txn.Timestamp, visit func(*position) bool) error {
	early := func(s *State) bool { return s.Complete() <= t }
	c, err := searchCheckpoints(ctx, r.store, r.checkpoints, func(c *checkpoint) bool { return early(&c.State) })
	if err != nil {
		return err
	}
	if c != nil {
		visit(&c.position)
	}
	p, err := r.seek(ctx, early)
	if err != nil {
		return err
	}
	if c != nil && p.objects < c.objects {
		p = c.position
	}
	if !visit(&p) {
		return nil
	}
	if err := r.walkFrom(ctx, p, visit); asDamage(err) == nil {
		return err
	}
	return nil
}

// ConfirmedBefore reports whether the backup had confirmed a transaction above a cut before t, by
// its own clock. It reads the objects from the cut to that time.
func (r *Reader) ConfirmedBefore(ctx context.Context, cut []txn.ID, t txn.Timestamp) (bool, error) {
	above := func(p *position) bool {
		return p.Point != nil && p.Point.Time < t && !AtMost(p.Point.Mark, cut)
	}
	found := above(&r.position)
	if found || AtMost(r.Last(), cut) {
		return found, nil
	}
	if r.Packs {
		then, err := r.AsOf(ctx, t-1)
		if errors.Is(err, ErrIncomplete) {
			return false, nil
		}
		return err == nil && above(&then.position), err
	}
	err := r.walk(ctx, Next(cut), func(p *position) bool {
		found = above(p)
		return !found && p.Complete() < t
	})
	return found, err
}

// walk calls visit with the position after each object, until that returns false. It begins
// before the given IDs.
func (r *Reader) walk(ctx context.Context, from []txn.ID, visit func(*position) bool) error {
	p, err := r.seek(ctx, func(s *State) bool { return s.before(from) })
	if err != nil {
		return err
	}
	return r.walkFrom(ctx, p, visit)
}

func (r *Reader) walkFrom(ctx context.Context, p position, visit func(*position) bool) error {
	for o, err := range objects(ctx, r.store, p.objects, r.objects) {
		if err == nil {
			err = p.advance(r.store, o)
		}
		if err != nil || !visit(&p) {
			return err
		}
	}
	return nil
}
