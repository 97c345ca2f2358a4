package calendar

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInstants(t *testing.T) {
	for _, c := range []struct{ what, expression, zone, after, want string }{
		{"monthly", "0 3 1 * *", "Europe/Berlin", "2027-02-01T02:00:00Z", "03-01T03:00+01 04-01T03:00+02"},
		{"a word", "@daily", "Asia/Tokyo", "2027-01-01T00:00:00Z", "01-02T00:00+09"},
		{"the last day", "0 0 L * *", "UTC", "2028-01-31T00:00:00Z", "02-29T00:00+00 03-31T00:00+00"},
		{"a day or a weekday", "0 0 13 * FRI", "UTC", "2027-01-07T00:00:00Z", "01-08T00:00+00 01-13T00:00+00"},
		{"Sunday as 7", "0 0 * * 7", "UTC", "2027-01-01T00:00:00Z", "01-03T00:00+00"},
		{"a range that wraps", "0 22-1 * * *", "UTC", "2027-01-01T22:00:00Z", "01-01T23:00+00 01-02T00:00+00 01-02T01:00+00 01-02T22:00+00"},
		{"a step that counts Sunday twice", "0 0 * * FRI-MON/2", "UTC", "2027-01-01T00:00:00Z", "01-03T00:00+00 01-04T00:00+00 01-08T00:00+00"},
		{"a range from beyond its field", "0 24-1 * * *", "UTC", "2027-01-01T12:00:00Z", "01-02T00:00+00 01-02T01:00+00 01-03T00:00+00"},
		{"the longest gap", "0 0 29 2 *", "Europe/Berlin", "2096-03-01T00:00:00Z", "02-29T00:00+01"},
		{"a skipped time", "30 2 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", "03-28T03:00+02 03-29T02:30+02"},
		{"several skipped times", "0,30 2,3 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", "03-28T03:00+02 03-28T03:30+02"},
		{"a skipped midnight", "0 0 * * *", "America/Santiago", "2027-09-04T12:00:00Z", "09-05T01:00-03 09-06T00:00-03"},
		{"a repeated time", "30 2 * * *", "Europe/Berlin", "2027-10-30T12:00:00Z", "10-31T02:30+02 11-01T02:30+01"},
		{"hourly in spring", "30 * * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", "03-28T01:30+01 03-28T03:30+02"},
		{"hourly in autumn", "30 * * * *", "Europe/Berlin", "2027-10-31T00:00:00Z", "10-31T02:30+02 10-31T02:30+01"},
		{"the end of a leap year", "0 12 * * *", "Europe/Berlin", "2040-12-30T12:00:00Z", "12-31T12:00+01 01-01T12:00+01"},
	} {
		calendar, err := Parse(c.expression, c.zone)
		require.NoError(t, err, c.what)
		at, err := time.Parse(time.RFC3339, c.after)
		require.NoError(t, err)
		for want := range strings.FieldsSeq(c.want) {
			at = calendar.Next(at)
			require.Equal(t, want, at.In(calendar.Zone).Format("01-02T15:04-07"), c.what)
		}
	}
}

// The twin watches a clock on the wall, around changes of an hour, half an hour and a whole day.
func TestNextAgreesWithAWatchedClock(t *testing.T) {
	const step = 15 * time.Minute
	changes := map[string][]string{
		"Europe/Berlin": {"2027-03-27", "2027-10-30", "2040-12-30"}, "America/Havana": {"2027-03-13", "2027-11-06"},
		"Australia/Lord_Howe": {"2027-04-02", "2027-10-01"}, "Pacific/Apia": {"2011-12-29"},
	}
	for zone, days := range changes {
		for _, expression := range []string{"*/15 * * * *", "15 * * * *", "0 0 * * *", "15,45 0-3 * * *", "0 */2 * * *"} {
			c, err := Parse(expression, zone)
			require.NoError(t, err)
			matches := func(wall time.Time) bool { return c.spec.Next(wall.Add(-time.Second)).Equal(wall) }
			for _, day := range days {
				first, _ := time.Parse(time.DateOnly, day)
				latest := first.Add(c.offset(first))
				unanswered := first
				for now := first.Add(step); now.Sub(first) < 72*time.Hour; now = now.Add(step) {
					wall := now.Add(c.offset(now))
					fires := c.hourly() && matches(wall)
					for !c.hourly() && latest.Before(wall) {
						latest = latest.Add(step)
						fires = fires || matches(latest)
					}
					require.Equal(t, fires, c.Has(now), "%s in %s at %s", expression, zone, now)
					for ; fires && unanswered.Before(now); unanswered = unanswered.Add(step) {
						require.Equal(t, now, c.Next(unanswered), "%s in %s after %s", expression, zone, unanswered)
					}
				}
			}
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct{ expression, zone, want string }{
		{"", "UTC", "want minute, hour"},
		{"0 0 3 1 * *", "UTC", "want minute, hour"},
		{"60 * * * *", "UTC", "want minute, hour"},
		{"*/0 * * * *", "UTC", "want minute, hour"},
		{", * * * *", "UTC", "the expression"},
		{"@every 1h", "UTC", "no fixed instants"},
		{"CRON_TZ=UTC 0 3 * * *", "UTC", "a time zone of its own"},
		{"0 0 30 2 *", "UTC", "no year has"},
		{"@daily", "", "the same on every host"},
		{"@daily", "Local", "the same on every host"},
		{"@daily", "Berlin", "import time/tzdata"},
	} {
		_, err := Parse(c.expression, c.zone)
		require.ErrorContains(t, err, c.want, c.expression)
	}
}

func TestCheckFindsTimesThatDoNotExist(t *testing.T) {
	for expression, want := range map[string]string{
		"0 25-3 * * *":      `no hour "25": want 0 to 23`,
		"0 24/2 * * *":      `no hour "24"`,
		"5,61-10 * * * *":   `no minute "61"`,
		"0 0 32-2 * *":      `no day "32"`,
		"0 0 5-0 * *":       `no day "0"`,
		"0 0 1 13-feb *":    `no month "13"`,
		"0 0 1 NOV-0 *":     `no month "0"`,
		"0 0 * * 9-2":       `no weekday "9"`,
		"0 *-5 * * *":       `no hour "*"`,
		"0 1,,2 * * *":      `no hour ""`,
		"0 0 * * FRI-TUE/2": "counts Sunday twice",
		"0 0 15,30 2 *":     "none of the months has a day 30",
		"0 0 30 FEB MON":    "none of the months has a day 30",
		"0 0 31 3,6,9,12 *": "June has none of the days",

		"@daily":                   "",
		"*/7 22-3/2 ? * fri-MON":   "",
		"0-59 0-23 1-31 1-12 0-7":  "",
		"0 0 29 2 *":               "",
		"0 0 31 * *":               "",
		"0 0 30,31 3,6 *":          "",
		"5/10 0 L,l-2 2,NOV-JAN *": "",
	} {
		c, err := Parse(expression, "UTC")
		require.NoError(t, err, expression)
		if want == "" {
			require.NoError(t, c.Check(), expression)
		} else {
			require.ErrorContains(t, c.Check(), want, expression)
		}
	}
}

func TestOnlyWrongStepsInWeekdaysAreRefused(t *testing.T) {
	for first := 1; first < 7; first++ {
		for last := range first {
			for step := 1; step <= last+7-first; step++ {
				c, err := Parse(fmt.Sprintf("0 0 * * %d-%d/%d", first, last, step), "UTC")
				require.NoError(t, err)
				var want, got [7]bool
				for day := first; day <= last+7; day += step {
					want[day%7] = true
				}
				for day := range got { // from a Sunday on
					got[day] = c.Has(time.Date(2023, time.January, 1+day, 0, 0, 0, 0, time.UTC))
				}
				require.Equal(t, want == got, c.Check() == nil, c.Expression)
			}
		}
	}
}
