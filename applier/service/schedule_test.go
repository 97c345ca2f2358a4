package service_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

type struck struct{ At string }

var onStruck = service.Apply("struck", func(*service.Writes, struck) {})

// striking returns a service that puts each instant of an expression, as Berlin's clocks show it.
func striking(expression string) []service.Event {
	return []service.Event{onStruck, service.Every("strike", expression, "Europe/Berlin", func(d *service.Decision, at time.Time) error {
		return d.Put(struck{at.Format("Jan 2 15:04 MST")})
	})}
}

// advanceTo sets the clocks to a time of the year 2100, in UTC.
func (s site) advanceTo(month time.Month, day, hour int) {
	s.log.Advance(time.Date(2100, month, day, hour, 10, 0, 0, time.UTC).Sub(s.log.Now()))
}

// struck waits for a number of outcomes, and returns them in the order of the log.
func (s site) struck(n int) (all []string) {
	s.t.Helper()
	for _, c := range s.outcomes("strike", n) {
		var v struck
		require.NoError(s.t, json.Unmarshal(c.Data, &v))
		all = append(all, v.At)
	}
	return all
}

func TestScheduleRunsOnceForEachInstant(t *testing.T) {
	onAnySystem(t, 1, func(t *testing.T, s site) {
		s = s.clocked()
		s.advanceTo(time.March, 25, 12)
		events := striking("30 2 * * *")
		instances := []*running{s.start(events...), s.start(events...)}
		s.awaitKeys("waltz.schedule:", 1)
		s.advanceTo(time.March, 26, 12)
		require.Equal(t, []string{"Mar 26 02:30 CET"}, s.struck(1), "nothing for the past")
		for _, r := range instances {
			require.NoError(t, r.stop())
		}

		s.advanceTo(time.March, 29, 12)
		r := s.emptied().start(events...)
		require.Equal(t, []string{"Mar 27 02:30 CET", "Mar 28 03:00 CEST", "Mar 29 02:30 CEST"}, s.struck(4)[1:], "the missed ones, in order")
		require.NoError(t, r.stop())
		require.Len(t, s.logged("waltz.due:"), 4)
		require.Len(t, s.logged("waltz.schedule:"), 1)
	})
}

func TestChangedScheduleMakesUpOnlyWhatBothHave(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	s.advanceTo(time.January, 1, 0)
	r := s.start(striking("0 6,12 * * *")...)
	s.awaitKeys("waltz.schedule:", 1)
	require.NoError(t, r.stop())

	s.advanceTo(time.January, 1, 14)
	r = s.start(striking("0 10-16 * * *")...)
	s.awaitKeys("waltz.schedule:", 2)
	s.advanceTo(time.January, 1, 15)
	require.Equal(t, []string{"Jan 1 12:00 CET", "Jan 1 16:00 CET"}, s.struck(2))
	require.NoError(t, r.stop())

	// A rollback is a change, too.
	s.advanceTo(time.January, 2, 8)
	s.start(striking("0 6,12 * * *")...)
	s.awaitKeys("waltz.schedule:", 3)
	s.advanceTo(time.January, 2, 12)
	require.Equal(t, "Jan 2 12:00 CET", s.struck(3)[2])
}

func TestANewExpressionLosesNoInstantToTheOldOne(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	s.advanceTo(time.January, 1, 0)
	s.start(striking("0 12 * * *")...)
	s.awaitKeys("waltz.schedule:", 1)
	next := s.start(striking("0 6 * * *")...)
	s.awaitKeys("waltz.schedule:", 2)
	require.NoError(t, next.stop())

	s.advanceTo(time.January, 1, 14)
	require.Equal(t, []string{"Jan 1 12:00 CET"}, s.struck(1))
	s.start(striking("0 6 * * *")...)
	require.Equal(t, "Jan 1 06:00 CET", s.struck(2)[1])
}

func TestScheduleInASandbox(t *testing.T) {
	box := service.NewSandbox(striking("30 2 * * *")...)
	box.Now = time.Date(2027, time.October, 30, 0, 30, 0, 0, time.UTC)
	happened, err := box.Advance(49 * time.Hour)
	require.NoError(t, err)
	require.Equal(t, []any{struck{"Oct 31 02:30 CEST"}, struck{"Nov 1 02:30 CET"}}, happened)
	happened, err = box.Advance(time.Hour)
	require.NoError(t, err)
	require.Empty(t, happened)
}
