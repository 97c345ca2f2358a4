package service

import (
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/calendar"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// Every declares a schedule: a decision is made once for each instant of a cron expression, however
// many instances run. expression has minute, hour, day, month and weekday, such as "0 3 1 * *". zone
// is a name such as "Europe/Berlin" or "UTC". decide gets the instant in that zone.
//
// A new schedule begins when a new [Then] would. Instants that were missed while no
// instance ran are made up, the oldest first. [Decision.Now] is when an instant was found to be due,
// so decide can skip a late one with [Unchanged]. docs/services/time.md has the rules for daylight
// saving time and for a changed expression.
//
// The first row that decide uses chooses the partition, so it must follow from the instant alone.
// [Then] says what name is, and what happens after a decline or an error. But an instant whose row or unique value
// exists already is done.
func Every(name, expression, zone string, decide func(d *Decision, at time.Time) error) Event {
	return Event{reaction: &reaction{name: name, bind: func(r *reaction, _ *model.Program) (err error) {
		r.source = records.ScheduleSource
		r.calendar, err = calendar.Parse(expression, zone)
		r.decide = func(d *Decision, j *job) error { return decide(d, j.due.At.In(r.calendar.Zone)) }
		return err
	}}}
}
