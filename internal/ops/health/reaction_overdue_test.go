package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/test/poll"
)

// awaitStill lets the monitor see that overdue work stands still, and waits for a text.
func (w *world) awaitStill(text string) Verdict {
	w.t.Helper()
	w.now()
	w.advance(stillMax)
	return w.await(PartReactions, Bad, text)
}

type planKey struct {
	Customer string
	Number   int64
}

type plan struct{ Due time.Time }

type planned struct {
	Key planKey
	Due time.Time
}

// checkMissed rolls a service back to a release without its timers and its schedule.
func (w *world) checkMissed(at service.Database) {
	t := w.t
	plans := service.NewTable[planKey, plan]("plans")
	open := func(events ...service.Event) shop {
		events = append(events, service.Apply("planned", func(w *service.Writes, v planned) { plans.Put(w, v.Key, plan{v.Due}) }, plans))
		o := service.Options{Name: "club", Log: w.address, Database: at, Logger: slog.New(slog.DiscardHandler)}
		s, err := service.Open(t.Context(), o, events...)
		require.NoError(t, err)
		return shop{s, background(t, func(ctx context.Context) {
			_ = s.Run(ctx)
			assert.NoError(t, s.Close())
		})}
	}
	set := func(s shop, number int64, due time.Time) {
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(planned{planKey{"a/b", number}, due}) })
		require.NoError(t, err)
	}
	renew := service.At("renew", plans, "due", func(*service.Decision, planKey, plan) error { return service.Invalid(errors.New("no card")) })
	bill := service.Every("bill", fmt.Sprintf("0 %d * * *", (time.Now().UTC().Hour()+12)%24), "UTC", func(*service.Decision, time.Time) error { return nil })
	daysAgo := func(n int) time.Time { return time.Now().UTC().Truncate(time.Second).AddDate(0, 0, -n) }

	// Neither the zero time nor a timer with a task is missed.
	s := open(renew, bill)
	set(s, 0, time.Time{})
	set(s, 1, daysAgo(9))
	w.await(PartReactions, Bad, "1 dead")
	poll.EventuallyWithT(t, func(c *assert.CollectT) { assert.Len(c, partOf(w.now(), PartReactions).Findings, 1) }, patience, often)
	s.stop()

	s = open()
	set(s, 2, daysAgo(3))
	w.await(PartReactions, Bad, "too early to tell")
	w.awaitStill("service club: No instance runs renew (due for 3 days). The running release lacks the reaction")
	s.stop()
	w.advance(24 * time.Hour)
	w.awaitStill("hours), renew (due for 4 days). No instance reports")

	open(service.Ignore("renew"), service.Ignore("bill"))
	w.await(PartReactions, OK, "4 reactions")
}

func TestOverdueTasks(t *testing.T) {
	t.Parallel()
	const minute = time.Minute
	for name, test := range map[string]struct {
		due, claimed, idle, timeout time.Duration
		moves, starting             bool
		want                        Level
		lagging                     bool
	}{
		"first task after an idle night": {due: time.Second, idle: time.Hour, timeout: minute, want: OK},
		"slow call":                      {due: 9 * minute, idle: 9 * minute, timeout: time.Hour, want: OK},
		"hung call":                      {due: 2 * minute, idle: 2 * minute, timeout: minute, want: Bad},
		"lost database":                  {due: 2 * minute, idle: 2 * minute, timeout: minute, lagging: true, want: Bad},
		"slow database":                  {due: 2 * minute, timeout: minute, lagging: true, want: Warn},
		"backlog":                        {due: 2 * minute, timeout: minute, want: OK},
		"old backlog":                    {due: time.Hour, timeout: minute, want: Warn},
		"earlier release":                {due: 2 * minute, want: OK},
		"no claim":                       {due: minute, claimed: minute, want: Bad},
		"new release is starting":        {due: minute, claimed: minute, starting: true, want: OK},
		"slow log clock":                 {due: time.Hour, claimed: time.Hour, moves: true, want: OK},
		"fast log clock":                 {due: -time.Hour, claimed: -time.Hour, moves: true, want: OK},
		"fast log clock and no claim":    {due: -time.Hour, claimed: -time.Hour, want: Bad},
	} {
		now := time.Now()
		in := &inspector{o: &Options{now: func() time.Time { return now }}}
		c := overdueCheck{tally: &tally{inspector: in, view: &View{}}, now: now}
		c.beats = []heartbeat.Beat{{State: heartbeat.State{Reactions: []string{"mail"}, Starting: test.starting}}}
		l := backlog.State{Open: 1, OldestAt: now.Add(-test.due), ClaimedAt: now.Add(-test.claimed)}
		l.Claim.Pace = reaction.Pace{LeaseMS: 5000, TimeoutMS: test.timeout.Milliseconds(), IdleMS: test.idle.Milliseconds(), Lagging: test.lagging}
		var r *Reaction
		for range 2 {
			r = &Reaction{Name: "mail"}
			c.before = c.found
			c.found = suspects{}
			c.judgeTasks(r, &l)
			now = now.Add(stillMax)
			if test.moves {
				l.Oldest++
			}
		}
		r.judge(in.o)
		c.addStopped([]*Reaction{r})
		if test.lagging && assert.Len(t, r.Findings, 1, name) {
			assert.Contains(t, r.Findings[0].Text, "Check that instance's database", name)
		}
		assert.Equal(t, test.want, newPart(PartReactions, "", append(r.Findings, in.ReactionFindings...)).Level, name)
	}
}

func TestUncountedPastWithoutProgressIsAWarning(t *testing.T) {
	t.Parallel()
	for sinceClaim, want := range map[time.Duration]Level{time.Second: OK, time.Minute: Warn} {
		c := overdueCheck{now: time.Now()}
		l := backlog.State{More: true, ClaimedAt: c.now.Add(-sinceClaim)}
		l.Claim = reaction.Claim{Source: reaction.SubscriptionSource, Start: 100}

		var r Reaction
		c.judgeTasks(&r, &l)
		assert.Equal(t, want, newPart(PartReactions, "", r.Findings).Level, sinceClaim)
	}
}
