package reactor

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/calendar"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// scheduleSearch records the instants of a schedule in partition 0, in their order. The log says
// where it continues: after the last instant, or where the expression has begun to apply.
type scheduleSearch struct {
	*finder
	upcoming time.Time // the first instant that is not known to be recorded; zero until begin
}

func (s *scheduleSearch) next() (time.Time, time.Duration) {
	if s.upcoming.IsZero() {
		return time.Unix(0, 0), forever // as soon as the time is known
	}
	return s.upcoming, forever
}

func (s *scheduleSearch) step(ctx context.Context, now time.Time) error {
	if s.upcoming.IsZero() {
		return s.begin(ctx, s.opened(now))
	}
	if s.upcoming.After(now) {
		return nil
	}
	if err := s.record(ctx, s.upcoming); err != nil {
		return err
	}
	s.upcoming = s.Calendar.Next(s.upcoming)
	return nil
}

// opened returns when the reactions were allowed to begin. It counts back from now, because the instance's clock
// may have been wrong then.
func (s *scheduleSearch) opened(now time.Time) time.Time {
	if own := s.r.Now(); own.Sub(now).Abs() < time.Second { // a test may have advanced both clocks
		return own.Add(-own.Sub(s.r.serving.at)).UTC()
	}
	return now.Add(-time.Since(s.r.serving.monotonic))
}

func (s *scheduleSearch) record(ctx context.Context, at time.Time) error {
	l := s.lanes[0]
	return l.record(ctx, nil, []reaction.Due{{At: at}}, func(*reaction.Due) string { return l.InstantKey(at) })
}

// begin finds out where the schedule continues. If the log has another expression or none, it records
// that this one applies from the time opened, and must be called again.
func (s *scheduleSearch) begin(ctx context.Context, opened time.Time) error {
	was, err := s.load(ctx)
	if err != nil {
		return err
	}
	next := reaction.Schedule{Expression: s.Calendar.Expression, Zone: s.Calendar.Zone.String(), After: opened}
	if was != nil && s.applies(was) {
		s.upcoming = s.Calendar.Next(was.After)
		return nil
	}
	if was != nil {
		if err := s.recordShared(ctx, was, opened); err != nil {
			return err
		}
		next.Number = was.Number + 1
	}
	l := s.lanes[0]
	record := &reaction.Record{Step: reaction.Scheduled, Service: l.Service, Reaction: l.Name, Schedule: &next}
	id, already, err := s.r.Host.Commit(ctx, 0, l.ScheduleKey(next.Number), record)
	if err != nil {
		return err
	}
	if !already && was != nil {
		s.r.Logger.Info("a schedule has changed", "reaction", l.Name, "from", was.Expression+" "+was.Zone, "to", next.Expression+" "+next.Zone)
	}
	return s.r.waitFor(ctx, 0, id)
}

// recordShared records the missed instants up to a time that an earlier expression has, too.
func (s *scheduleSearch) recordShared(ctx context.Context, was *reaction.Schedule, until time.Time) error {
	earlier, err := calendar.Parse(was.Expression, was.Zone)
	if err != nil {
		s.r.Logger.Warn("the earlier expression of a schedule can't be read, so its missed instants don't run", "reaction", s.Name, "error", err)
		return nil
	}
	for at := s.Calendar.Next(was.After); !at.After(until) && err == nil; at = s.Calendar.Next(at) {
		if earlier.Has(at) {
			err = s.record(ctx, at)
		}
	}
	return err
}

// load returns the log's last schedule, or nil.
func (s *scheduleSearch) load(ctx context.Context) (*reaction.Schedule, error) {
	var schedule, instant waltz.ID
	err := s.r.index(ctx, func(ctx context.Context, x *reaction.Index) (err error) {
		schedule, instant, err = x.LastSchedule(ctx, s.lanes[0].Lane)
		return err
	})
	if err != nil {
		return nil, err
	}
	last, err := backlog.LoadSchedule(ctx, s.r.records(), s.lanes[0].Lane, s.Calendar, schedule, instant)
	if errors.Is(err, reaction.ErrForeign) {
		return nil, Final(err)
	}
	return last, err
}

// applies reports whether a schedule of the log is this instance's.
func (s *scheduleSearch) applies(logged *reaction.Schedule) bool {
	return s.Calendar.Is(logged.Expression, logged.Zone)
}
