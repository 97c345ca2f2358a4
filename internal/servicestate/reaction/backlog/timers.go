package backlog

import (
	"context"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Timers finds the tasks for the timers of a lane.
type Timers struct {
	reaction.Lane
	Log *waltz.Client
}

// WithoutTask returns those of some due timers that need a task. h is the partition's horizon, or nil.
//
// A task's transaction moves or clears its timer. So if a snapshot has both the outcome and the
// timer, the timer was set to that value again, and gets another task. Only a task that an operator
// has discarded leaves its timer behind.
func (l Timers) WithoutTask(ctx context.Context, x *reaction.Index, h *horizon.Record, timers []reaction.Due) (unrecorded []reaction.Due, _ error) {
	for ; len(timers) > 0 && h.MayHaveForgotten(timers[0].At); timers = timers[1:] { // they are sorted by time
		t, needed, err := l.oldTimer(ctx, x, timers[0], h.Number)
		if err != nil {
			return nil, err
		}
		if needed {
			unrecorded = append(unrecorded, t)
		}
	}
	for len(timers) > 0 {
		keys := make([]string, len(timers))
		for i := range timers {
			keys[i] = l.TimerKey(&timers[i])
		}
		causes, err := x.Find(ctx, l.Partition, keys)
		if err != nil {
			return nil, err
		}
		ended, err := l.ended(ctx, x, causes)
		if err != nil {
			return nil, err
		}
		var again []reaction.Due
		for i, t := range timers {
			switch cause, recorded := causes[keys[i]]; {
			case !recorded:
				unrecorded = append(unrecorded, t)
			case ended[cause]:
				t.Repeat++
				again = append(again, t)
			}
		}
		timers = again
	}
	return unrecorded, nil
}

// oldTimer returns the next task of a timer whose earlier tasks may have lost their keys. It needs
// none while one of those that have a key has not ended.
func (l Timers) oldTimer(ctx context.Context, x *reaction.Index, t reaction.Due, generation int64) (_ reaction.Due, needed bool, _ error) {
	causes, repeat, err := x.TimerTasks(ctx, l.Lane, &t, generation)
	if err != nil {
		return t, false, err
	}
	ended, err := l.ended(ctx, x, causes)
	for _, cause := range causes {
		if !ended[cause] {
			return t, false, err
		}
	}
	t.Generation = generation
	t.Repeat = repeat
	return t, err == nil, err
}

// ended returns those of some causes that have an outcome, and were not discarded.
func (l Timers) ended(ctx context.Context, x *reaction.Index, causes map[string]waltz.ID) (map[waltz.ID]bool, error) {
	outcomes, err := x.Outcomes(ctx, l.Lane, slices.Collect(maps.Values(causes)))
	if err != nil || len(outcomes) == 0 {
		return nil, err
	}
	all, err := l.Log.Fetch(ctx, l.Partition, slices.Sorted(maps.Values(outcomes)))
	ended := map[waltz.ID]bool{}
	for _, c := range all {
		cause, _ := reaction.CauseOf(c.Key)
		ended[cause.ID] = true
		if c.Header == reaction.Header {
			r, _ := reaction.Parse(c.Data) // what can't be read is no discard
			ended[cause.ID] = r.Step != reaction.Discarded
		}
	}
	return ended, err
}
