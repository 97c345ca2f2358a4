package backlog

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/calendar"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// LoadSchedule reads what [reaction.Index.LastSchedule] has found. It returns nil, or the schedule with its After
// moved to the last instant.
func LoadSchedule(ctx context.Context, log fence.Fetcher, l reaction.Lane, c *calendar.Calendar, schedule, instant waltz.ID) (*reaction.Schedule, error) {
	if schedule == waltz.None {
		return nil, nil
	}
	last, err := fetchSchedule(ctx, log, l, schedule, reaction.Scheduled)
	if err != nil || instant == waltz.None {
		return last.Schedule, err
	}
	due, err := fetchSchedule(ctx, log, l, instant, reaction.BecameDue)
	if err != nil {
		return nil, err
	}
	// An instance with an earlier expression may still run. Its instants say nothing about this one's.
	foreign := c.Is(last.Schedule.Expression, last.Schedule.Zone) && !c.Has(due.Due.At)
	if !foreign && due.Due.At.After(last.Schedule.After) {
		last.Schedule.After = due.Due.At
	}
	return last.Schedule, nil
}

func fetchSchedule(ctx context.Context, log fence.Fetcher, l reaction.Lane, id waltz.ID, step reaction.Step) (reaction.Record, error) {
	all, err := log.Fetch(ctx, 0, []waltz.ID{id})
	if err != nil {
		return reaction.Record{}, err
	}
	r, err := reaction.Parse(all[0].Data)
	complete := step == reaction.Scheduled && r.Schedule != nil || step == reaction.BecameDue && r.Due != nil
	if err != nil || !complete {
		return reaction.Record{}, l.Foreign(id)
	}
	return r, nil
}

// nextInstant returns the first instant of a schedule that has no task.
func nextInstant(ctx context.Context, log *waltz.Client, x *reaction.Index, l reaction.Lane) (time.Time, error) {
	schedule, instant, err := x.LastSchedule(ctx, l)
	if err != nil {
		return time.Time{}, err
	}
	if schedule == waltz.None {
		return time.Time{}, fmt.Errorf("%w: no instance has recorded the schedule yet", ErrUnchecked)
	}
	record, err := fetchSchedule(ctx, Records(log, x), l, schedule, reaction.Scheduled)
	if err != nil {
		return time.Time{}, err
	}
	c, err := calendar.Parse(record.Schedule.Expression, record.Schedule.Zone)
	if err != nil {
		return time.Time{}, fmt.Errorf("%w: %w", ErrUnchecked, err)
	}
	last, err := LoadSchedule(ctx, Records(log, x), l, c, schedule, instant)
	if err != nil {
		return time.Time{}, err
	}
	return c.Next(last.After), nil
}
