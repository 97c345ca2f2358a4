package backup

import (
	"context"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// salvage returns a reader of each partition up to its first lost record. It reads the backup again
// to find those. If two backups are mixed, nothing after the first damage in the chain is trusted.
func (v *verifier) salvage(ctx context.Context, mismatch bool) (*Reader, error) {
	r := &Reader{chainEnd: chainEnd{v.intact, v.base}, store: v.store, salvaged: true}
	states := []*State{&v.intact.State} // that the result may have reached, the latest last
	if !v.foreign && !mismatch {
		if v.head != nil {
			states = append(states, &v.head.State)
		}
		if v.chained {
			states = append(states, &v.at.State)
		}
		r.objects = v.from + v.objects
	}
	r.Manifest = states[len(states)-1].Manifest
	if r.Partitions == 0 {
		return r, nil
	}
	if err := r.findLosses(ctx, states); err != nil {
		return nil, err
	}
	r.uncut = new(r.clone())
	for _, s := range states {
		if s.Partitions == r.Partitions {
			r.uncut.extend(s)
		}
	}
	last := r.Last()
	reached := func(s *State) bool { return s.Partitions == r.Partitions && AtMost(s.Last(), last) }
	for _, s := range slices.Backward(states) {
		if reached(s) {
			r.takeTimes(s)
			return r, nil
		}
	}
	c, err := searchCheckpoints(ctx, r.store, r.checkpoints, func(c *checkpoint) bool { return reached(&c.State) })
	if c != nil {
		r.takeTimes(&c.State)
	}
	return r, err
}

// findLosses reads all that it can, and makes that the reader's state. The backup is known to have
// had the given states.
func (r *Reader) findLosses(ctx context.Context, had []*State) error {
	found := r.origin()
	first := r.ownFirst()
	for p := range found.Ends {
		if first[p] == 0 {
			found.Ends[p] = End{Last: txn.None}
		}
	}
	// Objects after the damage may have more than any state says.
	r.Ends = slices.Repeat([]End{{Last: math.MaxInt64 - 1}}, r.Partitions)
	s := newSelection(&r.State, ReadOptions{From: first}, func(f record.Frame, span record.Span) error {
		found.Ends[span.Partition] = End{Last: span.Last, Stamp: span.LastStamp, Time: span.LastTime}
		found.Bytes += int64(len(f))
		return nil
	})
	s.salvage = true
	if err := r.read(ctx, s); err != nil && asDamage(err) == nil {
		return err
	}
	r.State = found
	r.Damage = map[txn.Partition]*DamageError{}
	for p, d := range s.damage {
		lost := func(s *State) bool { return s.Partitions == r.Partitions && s.Ends[p].Last > found.Ends[p].Last }
		if slices.ContainsFunc(had, lost) {
			r.Damage[p] = d
		}
	}
	return nil
}

// takeTimes takes the recovery point and the times of completeness from an earlier state.
func (s *State) takeTimes(from *State) {
	s.Point = from.Point
	for p, e := range from.Ends {
		s.Ends[p].Complete = e.Complete
	}
}

// extend raises the ends to those of another state, and takes its times.
func (s *State) extend(to *State) {
	for p, e := range to.Ends {
		if e.Last > s.Ends[p].Last {
			s.Ends[p] = e
		}
	}
	s.takeTimes(to)
}

// Uncut returns a reader with the ends that the backup had before [OpenIntact] has cut it.
func (r *Reader) Uncut() *Reader {
	other := *r
	if r.uncut != nil {
		other.Ends = r.uncut.Ends
		other.Point = r.uncut.Point
	}
	return &other
}
