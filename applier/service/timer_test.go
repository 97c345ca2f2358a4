package service_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// A hotel with wake-up calls.
type (
	alarmKey struct {
		Hotel string
		Room  int32
	}
	alarm struct {
		RingsAt *time.Time
		Rung    int32
	}
	alarmSet struct {
		Key alarmKey
		At  *time.Time
	}
	alarmRung    struct{ Key alarmKey }
	alarmRemoved struct{ Key alarmKey }
)

var (
	alarms      = service.NewTable[alarmKey, alarm]("alarms").PartitionBy(func(k alarmKey) string { return k.Hotel })
	alarmEvents = []service.Event{
		service.Apply("alarm set", func(w *service.Writes, s alarmSet) {
			alarms.Upsert(w, s.Key, func(a *alarm) { a.RingsAt = s.At })
		}, alarms),
		service.Apply("alarm rung", func(w *service.Writes, r alarmRung) {
			alarms.Update(w, r.Key, func(a *alarm) { *a = alarm{Rung: a.Rung + 1} })
		}, alarms),
		service.Apply("alarm removed", func(w *service.Writes, r alarmRemoved) { alarms.Delete(w, r.Key) }, alarms),
	}
	ring = service.At("ring", alarms, "rings_at", func(d *service.Decision, key alarmKey, a alarm) error {
		if d.Now().Before(*a.RingsAt) {
			return service.Invalid(errors.New("too early"))
		}
		return d.Put(alarmRung{key})
	})
)

func withAlarms(reactions ...service.Event) []service.Event {
	return slices.Concat(alarmEvents, reactions)
}

func (s site) alarmIn(d time.Duration, hotel string, room int32) alarmSet {
	return alarmSet{alarmKey{hotel, room}, new(s.log.Now().UTC().Truncate(time.Microsecond).Add(d))}
}

func (s site) held() site { return s.with(func(o *service.Options) { o.HoldReactions = true }) }

// awaitKeys waits for a number of transactions whose key begins with a text.
func (s site) awaitKeys(prefix string, n int) {
	s.t.Helper()
	soon(s.t, fmt.Sprint(n, " of ", prefix), func() bool { return len(s.logged(prefix)) >= n })
	require.Len(s.t, s.logged(prefix), n)
}

const rungAlarms = `SELECT hotel, room, rung FROM alarms WHERE rung > 0 AND hotel <> 'full' ORDER BY hotel, room`

func TestTimersInAColumnFireOnce(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 3, func(t *testing.T, s site) {
		s = s.clocked()
		s.after(alarmEvents, s.alarmIn(-week, "overdue", 1), alarmSet{alarmKey{"zero", 1}, &time.Time{}})
		var calls atomic.Int32
		events := withAlarms(ring, service.Effect("phone", func(context.Context, string, alarmRung) (any, error) {
			calls.Add(1)
			return nil, nil
		}))
		instances := []*running{s.start(events...), s.start(events...)}
		s.outcomes("ring", 1)

		// More rows than a page has share one time.
		const full = 20
		same := s.alarmIn(time.Hour, "full", 0).At
		race(t, instances, full, func(d *service.Decision, i int) error { return d.Put(alarmSet{alarmKey{"full", int32(i)}, same}) })
		instances[0].put(s.alarmIn(time.Hour, "a/b", 1), s.alarmIn(time.Hour, "moved", 1), s.alarmIn(week, "moved", 1))
		instances[1].put(s.alarmIn(time.Hour, "cleared", 1), alarmSet{Key: alarmKey{"cleared", 1}})
		instances[1].put(s.alarmIn(time.Hour, "removed", 1), alarmRemoved{alarmKey{"removed", 1}})
		instances[1].put(s.alarmIn(week, "earlier", 1), s.alarmIn(time.Hour, "earlier", 1))
		s.log.Advance(time.Hour)
		s.outcomes("ring", full+3)
		require.Equal(t, []string{"a/b|1|1", "earlier|1|1", "overdue|1|1"}, instances[0].rows(3, rungAlarms))

		instances[0].put(alarmSet{alarmKey{"full", 0}, same}) // the same value again, which is behind the cursor
		s.outcomes("phone", full+4)
		for _, r := range instances {
			require.NoError(t, r.stop())
			require.NotContains(t, r.logged(), "reaction")
		}

		s.log.Advance(week)
		rebuilt := s.emptied().start(events...)
		s.outcomes("phone", full+5)
		require.Contains(t, rebuilt.rows(3, rungAlarms), "moved|1|1")
		require.Len(t, s.logged("waltz.due:"), full+5, "no false alarm, also in the rebuild")
		require.EqualValues(t, full+5, calls.Load())
	})
}

// The database has an overdue timer, which a later transaction has canceled.
func TestTimerIsNotFoundInTablesThatAreBehind(t *testing.T) {
	s := onSQLite(t, 2).clocked()
	events := withAlarms(ring)
	s.after(events, s.alarmIn(time.Hour, "a", 1), s.alarmIn(time.Hour, "b", 1), s.alarmIn(2*time.Hour, "b", 2))
	s.emptied().after(events, alarmRemoved{alarmKey{"a", 1}}, alarmRemoved{alarmKey{"b", 1}})
	s.log.Advance(week)
	s.start(events...)
	s.outcomes("ring", 1)
	require.Len(t, s.logged("waltz.due:"), 1)
}

func TestTimerGetsAnIndexInALiveTable(t *testing.T) {
	s := onSQLite(t, 1)
	s.after(alarmEvents, s.alarmIn(week, "a", 1))
	s.start(withAlarms(ring)...)
	require.Len(t, s.sql(`SELECT name FROM sqlite_master WHERE name LIKE 'alarms_rings_at_hotel_room_%'`), 1)
}

// A held instance records the tasks, and the rows change before another one runs them.
func TestTimerThatWasFoundCanBeCanceled(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	r := s.held().start(withAlarms(ring)...)
	back := s.alarmIn(-time.Hour, "back", 1)
	r.put(back, s.alarmIn(-time.Hour, "cleared", 1), s.alarmIn(-time.Hour, "moved", 1), s.alarmIn(-time.Hour, "removed", 1))
	s.awaitKeys("waltz.due:", 4)
	r.put(alarmSet{Key: back.Key}, alarmSet{Key: alarmKey{"cleared", 1}}, s.alarmIn(week, "moved", 1), alarmRemoved{alarmKey{"removed", 1}})
	s.start(withAlarms(ring)...)
	s.outcomes("ring", 4)
	require.Empty(t, r.rows(3, rungAlarms))
	r.put(back)
	s.outcomes("ring", 5)
	require.Equal(t, []string{"back|1|1"}, r.rows(3, rungAlarms))
}

func TestTimerThatIsLeftDueDoesNotLoop(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	var mended atomic.Bool
	events := withAlarms(service.At("ring", alarms, "rings_at", func(d *service.Decision, key alarmKey, a alarm) error {
		switch {
		case mended.Load() && key.Hotel != "hopeless", key.Hotel == "good":
			return d.Put(alarmRung{key})
		case key.Hotel == "unchanged":
			return service.Unchanged()
		case key.Hotel == "declined":
			return errNo
		case key.Hotel == "same":
			return d.Put(alarmSet{key, a.RingsAt})
		case key.Hotel == "earlier":
			return d.Put(alarmSet{key, new(a.RingsAt.Add(-time.Second))})
		}
		return nil
	}))
	r := s.start(events...)
	for hotel := range strings.FieldsSeq("unchanged declined same earlier hopeless") {
		r.put(s.alarmIn(0, hotel, 1))
	}
	soon(t, "all are dead-lettered", func() bool { return len(s.logged("waltz.aside:")) == 5 || len(s.logged("waltz.done:")) > 0 })
	require.Empty(t, s.logged("waltz.done:"))
	for _, text := range s.sql(`SELECT error FROM waltz_reaction_errors`) {
		require.Regexp(t, `^the row "\w+/1": .*left the timer due.*clears alarms.rings_at`, text)
	}

	mended.Store(true)
	s.ask(reaction.Retry, "ring")
	s.outcomes("ring", 4)
	s.awaitKeys("waltz.aside:", 6)
	s.ask(reaction.Discard, "ring")
	s.outcomes("ring", 5)
	require.NoError(t, r.stop())

	r = s.emptied().start(events...)
	r.put(s.alarmIn(0, "good", 1)) // the sweep that finds it has passed the discarded one
	s.outcomes("ring", 6)
	require.Len(t, s.logged("waltz.due:"), 6)
}

// The second version's function for the kind does not clear the column, so it finds the timer again.
func TestVersionsThatDisagreeOnATimerDoNotLoop(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	s.start(withAlarms(ring)...).put(s.alarmIn(0, "a", 1))
	s.outcomes("ring", 1)
	forgetful := service.Apply("alarm rung", func(w *service.Writes, r alarmRung) { alarms.Update(w, r.Key, func(*alarm) {}) }, alarms)
	s.successor().start(alarmEvents[0], forgetful, alarmEvents[2], ring)
	s.awaitKeys("waltz.aside:", 1)
	require.Contains(t, s.sql(`SELECT error FROM waltz_reaction_errors`)[0], "need Options.Fence")
}

func TestOneClockThatIsAheadMakesNothingDue(t *testing.T) {
	for _, ahead := range []string{"instance", "log"} {
		t.Run(ahead, func(t *testing.T) {
			t.Parallel()
			s := onSQLite(t, 1).leased(time.Hour)
			later := s.alarmIn(time.Hour, "later", 1)
			now := s.alarmIn(-time.Minute, "now", 1)
			if ahead == "log" {
				s.log.Advance(week)
			} else {
				s.Now = func() time.Time { return time.Now().Add(week) }
			}
			inTwoDays := time.Now().UTC().Add(48 * time.Hour).Format("4 15 2 1 *")
			r := s.start(withAlarms(ring, service.Every("tick", inTwoDays, "UTC", func(*service.Decision, time.Time) error { return errNo }))...)
			s.awaitKeys("waltz.schedule:", 1)
			r.put(later, now)
			soon(t, "a timer has fired", func() bool { return len(s.logged("waltz.done:")) > 0 })
			require.NoError(t, r.stop())
			require.Len(t, s.logged("waltz.due:"), 1)
		})
	}
}

func TestFencedInstanceFindsNothing(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	events := withAlarms(ring, service.Every("tick", "@daily", "UTC", func(*service.Decision, time.Time) error { return errNo }))
	old := s.start(events...)
	old.put(s.alarmIn(time.Hour, "a", 1))
	s.awaitKeys("waltz.schedule:", 1)
	s.rollBack(fence.Terms{Number: 1, Version: 1})
	soon(t, "the instance is fenced", func() bool { return old.Stats().Reactions[0].Held })
	s.log.Advance(24 * time.Hour)
	s.with(func(o *service.Options) { o.Fence = 1 }).start(events...)
	s.outcomes("ring", 1)
	s.outcomes("tick", 1)
	for _, r := range old.Stats().Reactions {
		require.Zero(t, r.Outcomes)
	}
}

func TestTimersInASandbox(t *testing.T) {
	type (
		bill struct {
			Due time.Time `waltz:"type=date"`
		}
		billed struct {
			ID   int
			Next time.Time
		}
	)
	bills := service.NewTable[int, bill]("bills")
	onBilled := service.Apply("billed", func(w *service.Writes, b billed) { bills.Put(w, b.ID, bill{b.Next}) }, bills)
	monthly := service.At("bill", bills, "due", func(d *service.Decision, id int, b bill) error {
		if id == 3 {
			return service.Unchanged()
		}
		return d.Put(billed{id, b.Due.AddDate(0, 1, 0)})
	})
	box := service.NewSandbox(onBilled, monthly)
	first := func(month time.Month) time.Time { return time.Date(2000, month, 1, 0, 0, 0, 0, time.UTC) }
	require.NoError(t, box.Given(billed{1, first(2)}, billed{2, first(2)}, billed{ID: 2}))
	happened, err := box.Advance(first(3).Sub(box.Now))
	require.NoError(t, err)
	require.Equal(t, []any{billed{1, first(3)}, billed{1, first(4)}}, happened)

	require.NoError(t, box.Given(billed{3, first(1)}))
	_, err = box.Advance(0)
	require.ErrorContains(t, err, `reaction bill: the row "3": the function has left the timer due`)

	// The same column of dates in a database.
	onAnySystem(t, 1, func(t *testing.T, s site) {
		today := s.log.Now().UTC().Truncate(24 * time.Hour)
		s.clocked().start(onBilled, monthly).put(billed{ID: 0}, billed{1, today.AddDate(0, 0, 2)}, billed{2, today.AddDate(0, 0, -45)})
		s.outcomes("bill", 2)
	})
}

func TestMistakesInTimersAndSchedules(t *testing.T) {
	onAlarm := func(*service.Decision, alarmKey, alarm) error { return nil }
	s := onSQLite(t, 1)
	s.refuses(`reaction "ring": the table alarms has no column "RingsAt": it has`, withAlarms(service.At("ring", alarms, "RingsAt", onAlarm))...)
	s.refuses("alarms.rung has the type int32: want a time.Time", withAlarms(service.At("ring", alarms, "rung", onAlarm))...)
	s.refuses("give each reaction its own column", withAlarms(ring, service.At("again", alarms, "rings_at", onAlarm))...)
	s.refuses("does not have the table alarms", onFunded, ring)
	s.refuses(`reaction "ring": the expression "daily"`, onFunded, service.Every("ring", "daily", "UTC", nil))

	s.after(withAlarms(ring), s.alarmIn(week, "a", 1))
	_, err := s.try(withAlarms(service.Every("ring", "@daily", "UTC", nil))...)
	require.ErrorContains(t, err, "was declared for the timers in alarms.rings_at, and is now declared for a schedule")
}
