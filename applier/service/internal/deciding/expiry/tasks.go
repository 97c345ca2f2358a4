package expiry

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// lane deletes the keys of a lane that have expired by a record.
func (s *sweep) lane(ctx context.Context, l reaction.Lane, noted horizon.Lane, r *horizon.Record) error {
	if err := s.delete(ctx, l.Partition, l.ClaimsBefore(noted.Claim), nil); err != nil || noted.Settled == waltz.None {
		return err
	}
	dead, err := s.deadLetters(ctx, l)
	if err != nil {
		return err
	}
	// These go first, because a timer whose record has no outcome looks open.
	if err := s.delete(ctx, l.Partition, l.DueKeys(), s.settledDues(l, noted, dead)); err != nil {
		return err
	}
	ended := where(func(r row) bool {
		t, isOutcome := reaction.TaskOf(r.key)
		return isOutcome && !dead[t.ID]
	})
	for _, q := range s.Tables.Partitions() {
		if q != l.Partition && !noted.FollowUp {
			continue
		}
		err := s.delete(ctx, q, l.OutcomesUpTo(noted.Settled), func(ctx context.Context, page []row) ([]row, error) {
			if guarded, err := s.guards(ctx, q, l.Partition, r); err != nil || !guarded {
				return nil, cmp.Or(err, errOthersFirst)
			}
			return ended(ctx, page)
		})
		if errors.Is(err, errOthersFirst) {
			s.waiting = true
		} else if err != nil {
			return err
		}
	}
	return nil
}

// guards reports whether everyone who commits to the partition in knows a record of another one.
func (s *sweep) guards(ctx context.Context, in, other waltz.Partition, r *horizon.Record) (bool, error) {
	if in == other {
		return true, nil
	}
	records, err := s.recordsOf(ctx, in)
	return err == nil && endOf(records.ends, other) >= r.ID, err
}

// deadLetters returns the causes of a lane's tasks that have ever been dead letters.
func (s *sweep) deadLetters(ctx context.Context, l reaction.Lane) (map[waltz.ID]bool, error) {
	if known := s.dead[l]; known != nil {
		return known, nil
	}
	dead := map[waltz.ID]bool{}
	err := s.eachPage(ctx, l.Partition, l.DeadLetterKeys(), func(page []row) error {
		for _, r := range page {
			if t, is := reaction.DeadLettered(r.key); is {
				dead[t.ID] = true
			}
		}
		return nil
	})
	if err == nil {
		s.dead[l] = dead
	}
	return dead, err
}

// settledDues selects the records of timers, instants and fan-outs that nobody needs any more.
func (s *sweep) settledDues(l reaction.Lane, noted horizon.Lane, dead map[waltz.ID]bool) filter {
	ended := func(r row) bool { return r.id <= noted.Settled && !dead[r.id] }
	var judged reaction.Keys // the last fan-out, whose rows may continue on the next page
	finished := false
	return func(ctx context.Context, page []row) (expired []row, err error) {
		for _, r := range page {
			if !ended(r) || l.IsInstant(r.key) && r.key >= l.InstantKey(noted.Instant) {
				continue
			}
			fanOut, pages, isFanOut := l.FanOutOf(r.key)
			if isFanOut && fanOut != judged {
				judged = fanOut
				if finished, err = s.finished(ctx, l, r, pages, ended); err != nil {
					return nil, err
				}
			}
			if finished || !isFanOut {
				expired = append(expired, r)
			}
		}
		return expired, nil
	}
}

// finished reports whether no task can list the rows of a fan-out again. one is any of its records.
func (s *sweep) finished(ctx context.Context, l reaction.Lane, one row, pages reaction.Keys, ended func(row) bool) (bool, error) {
	open := false
	err := s.eachPage(ctx, l.Partition, pages, func(page []row) error {
		open = open || slices.ContainsFunc(page, func(r row) bool { return !ended(r) })
		return nil
	})
	if err != nil || open {
		return false, err
	}
	all, err := s.Log.Fetch(ctx, l.Partition, []waltz.ID{one.id})
	if err != nil {
		return false, err
	}
	r, _ := reaction.Parse(all[0].Data) // what can't be read stays
	if r.Due == nil || r.Due.FanOut == nil {
		return false, nil
	}
	return s.causeEnded(ctx, l, r.Due.FanOut)
}

// causeEnded reports whether a Guard refuses the task that has listed the first page of a fan-out.
func (s *sweep) causeEnded(ctx context.Context, l reaction.Lane, f *reaction.FanOut) (bool, error) {
	if !slices.Contains(s.Tables.Partitions(), f.Partition) {
		return false, nil
	}
	records, err := s.recordsOf(ctx, f.Partition)
	if err != nil {
		return false, err
	}
	guarded := f.ID <= records.expired.Settled(l.Reaction)
	if guarded {
		guarded, err = s.guards(ctx, l.Partition, f.Partition, records.expired)
	}
	if err != nil || !guarded {
		s.waiting = true
		return false, err
	}
	dead, err := s.deadLetters(ctx, reaction.Lane{Service: l.Service, Reaction: l.Reaction, Partition: f.Partition})
	if err != nil || dead[f.ID] {
		return false, err
	}
	// If a restore has lost the cause, it may be committed again, and must find its rows.
	cause, err := s.Log.Fetch(ctx, f.Partition, []waltz.ID{f.ID})
	return err == nil && cause[0].Stamp == f.Stamp, err
}

// clocks deletes the keys of the readings of clocks before a record. The last one with ages stays.
func (s *sweep) clocks(ctx context.Context, r *horizon.Record) error {
	if err := s.delete(ctx, s.partition, reaction.ClockKeys(s.Service, reaction.Probed), before(r.ID)); err != nil {
		return err
	}
	return s.delete(ctx, s.partition, reaction.ClockKeys(s.Service, reaction.Clocked), func(ctx context.Context, page []row) ([]row, error) {
		return before(r.ID)(ctx, page[:len(page)-1])
	})
}
