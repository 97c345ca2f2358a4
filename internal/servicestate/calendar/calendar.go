// Package calendar computes the instants of a cron expression in a time zone. It has no clock.
//
// The library matches the expression against what a clock on the wall shows, which is passed to it
// as UTC. The rules for daylight saving time are here, because all releases must agree on them.
package calendar

import (
	"errors"
	"fmt"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// Calendar is a cron expression in a time zone. All methods may be called concurrently.
type Calendar struct {
	Expression string
	Zone       *time.Location
	spec       *cron.SpecSchedule
}

// searchYears is more than the longest gap of an expression: eight years, for February 29.
const searchYears = 10

// Parse reads an expression of five fields, or a word such as @daily. zone is a name of the IANA
// database.
func Parse(expression, zone string) (*Calendar, error) {
	if zone == "" || zone == "Local" {
		return nil, fmt.Errorf("the time zone is %q: want a name that means the same on every host, such as UTC or Europe/Berlin", zone)
	}
	location, err := time.LoadLocation(zone)
	if err != nil {
		return nil, fmt.Errorf("%w: want a name such as UTC or Europe/Berlin; on a host without time zones, import time/tzdata", err)
	}
	c := &Calendar{Expression: strings.Join(strings.Fields(expression), " "), Zone: location}
	if c.spec, err = parseSpec(c.Expression); err != nil {
		return nil, fmt.Errorf(`the expression %.100q: %w: want minute, hour, day, month and weekday, such as "0 3 1 * *"`, expression, err)
	}
	if never(c.spec) {
		return nil, fmt.Errorf("the expression %.100q names a day that no year has: for the last day of a month, write L", expression)
	}
	return c, nil
}

func parseSpec(expression string) (*cron.SpecSchedule, error) {
	if strings.Contains(expression, "TZ=") {
		return nil, errors.New("it has a time zone of its own")
	}
	expression, err := withoutWraps(expression)
	if err != nil {
		return nil, err
	}

	const fields = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow
	parser := cron.MustNewParser(fields | cron.Descriptor | cron.DomL | cron.DowOrDom)
	schedule, err := parser.WithMaxSearchYears(searchYears).Parse(expression)
	if err != nil {
		return nil, err
	}
	spec, is := schedule.(*cron.SpecSchedule)
	if !is {
		return nil, errors.New("it has no fixed instants")
	}
	spec.Location = time.UTC
	return spec, nil
}

// hourly reports whether the expression has all hours of a day.
func (c *Calendar) hourly() bool {
	const allHours = 1<<24 - 1
	return c.spec.Hour&allHours == allHours
}

// Next returns the first instant after a time, in UTC.
//
// An expression with all hours follows the clock, whatever that skips or repeats. For any other, a
// time that the clock repeats counts the first time, and those that it skips count once, at the jump.
func (c *Calendar) Next(after time.Time) time.Time {
	for within := after; ; {
		start, end := c.period(within)
		offset := c.offset(within)
		shown := after.Add(offset) // the last reading of the clock that does not count
		if start.After(after) {
			shown = start.Add(offset - time.Second)
		}
		if !c.hourly() && !start.IsZero() {
			last := start.Add(-time.Second)
			if before := last.Add(c.offset(last)); start.After(after) || before.After(shown) {
				shown = before
			}
		}
		at := c.spec.Next(shown.UTC()).Add(-offset)
		if at.Before(start) {
			at = start
		}
		if end.IsZero() || at.Before(end) {
			return at.UTC()
		}
		within = end
	}
}

// Is reports whether the calendar has an expression and a zone.
func (c *Calendar) Is(expression, zone string) bool {
	return c.Expression == expression && c.Zone.String() == zone
}

// Has reports whether a time is one of the instants.
func (c *Calendar) Has(at time.Time) bool { return c.Next(at.Add(-time.Second)).Equal(at) }

// period returns a range around a time in which the zone has one offset. A zero bound is open.
func (c *Calendar) period(t time.Time) (start, end time.Time) {
	const day = 24 * time.Hour
	start, end = t.In(c.Zone).ZoneBounds()
	if !end.IsZero() && !end.After(t) { // package time ends a leap year one day early
		end = t.Truncate(day).Add(day)
	}
	return start, end
}

func (c *Calendar) offset(t time.Time) time.Duration {
	_, seconds := t.In(c.Zone).Zone()
	return time.Duration(seconds) * time.Second
}
