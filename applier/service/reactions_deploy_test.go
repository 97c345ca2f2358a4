package service_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// plannedReactions returns what a plan says about reactions, with a line for each finding.
func (s site) plannedReactions(events ...service.Event) string {
	s.t.Helper()
	plan, err := service.Plan(s.t.Context(), s.Options, events...)
	require.NoError(s.t, err)
	var lines []string
	for _, f := range plan.Findings {
		if f.Part == "reaction" {
			lines = append(lines, f.Level+": "+f.Text)
		}
	}
	return strings.Join(lines, "\n")
}

// The club collects dues from each player of a team.
type (
	duesCalled struct{ Team string }
	duesBilled struct{ Player playerKey }
)

func (r *roster) withDues(more ...service.Event) []service.Event {
	return append(more, r.kind(), nothing[duesCalled]("dues called"), nothing[duesBilled]("dues billed"))
}

// billing returns the fan-out for the dues. It fails for the players from a number on.
func (r *roster) billing(name string, failsFrom int64) service.Event {
	team := func(c duesCalled) string { return c.Team }
	return service.ForEach(name, r.inTeam, team, func(d *service.Decision, _ duesCalled, key playerKey, _ player) error {
		if key.Number >= failsFrom {
			return errors.New("not yet")
		}
		return d.Put(duesBilled{key})
	}).With(service.ReactionOptions{BackoffMin: time.Hour})
}

func idleOn[T any](name string) service.Event {
	return service.Effect(name, func(context.Context, string, T) (any, error) { return nil, nil })
}

func TestAChangedReactionIsRefusedBeforeTheFence(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 2, func(t *testing.T, s site) {
		old := s.start(withAlarms(ring)...)
		old.put(s.alarmIn(week, "a", 1))
		s.awaitKeys("waltz.claim:", 2)
		const want = "the reaction ring was declared for the timers in alarms.rings_at"
		changed := withAlarms(idleOn[alarmSet]("ring"))
		for _, next := range []site{s, s.version(2), s.emptied()} {
			require.Contains(t, next.fenced(1).plannedReactions(changed...), "refusal: "+want)
			next.fenced(1).refuses(want, changed...)
		}
		old.put(s.alarmIn(week, "a", 2))
	})
}

func TestAReactionThatIsRecordedAfterOpenIsCheckedBeforeTheFence(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	s.after(library, lent{"a"})
	waiting, err := service.Open(t.Context(), s.fenced(1).Options, withLibrary(idleOn[returned]("fine"))...)
	require.NoError(t, err)
	serving := s.start(withLibrary(fine)...)
	serving.put(lent{"b"})
	require.ErrorContains(t, waiting.Run(t.Context()), "has had another kind as its cause")
	serving.put(lent{"c"})
}

func TestAReleaseThatNeverServedRecordsNothing(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2).clocked()
	s.advanceTo(time.January, 1, 0)
	welcome := idleOn[enrolled]("welcome")
	old := s.held().start(newRoster().withDues(welcome)...)
	old.put(enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
	s.awaitKeys("waltz.claim:", 2)

	next := fullRoster()
	events := next.withDues(append(striking("0 12 * * *"), welcome, next.billing("bill", 100))...)
	require.Contains(t, s.plannedReactions(events...), "change: the reaction bill is new: it begins at the takeover")
	require.NoError(t, service.Migrate(t.Context(), s.Options, events...))
	abandoned := s.held().start(events...)
	abandoned.awaitDuplicates()
	require.NoError(t, abandoned.stop())
	old.put(duesCalled{"t0"})

	now := s.start(events...)
	now.awaitDuplicates()
	old.put(duesCalled{"t0"})
	s.advanceTo(time.April, 1, 0)
	require.Len(t, s.logged("waltz.claim:"), 2, "no start")
	require.NoError(t, old.tryPut(enrol(2, "bob", "t0")))
	soon(t, "the takeover", func() bool { return now.Check(t.Context()) == nil })
	now.put(duesCalled{"t0"})
	s.outcomes("bill", 1+2)
	s.advanceTo(time.April, 2, 0)
	require.Equal(t, []string{"Apr 1 12:00 CEST"}, s.struck(1))
	for _, c := range s.logged("waltz.claim:test:bill:") {
		r, err := reaction.Parse(c.Data)
		require.NoError(t, err)
		require.Equal(t, fence.Header, s.log.All(c.Partition)[r.Claim.Start].Header)
	}
}

func TestANewReactionMissesNoCauseOfItsRelease(t *testing.T) {
	testrun.Long(t)
	for name, deploy := range map[string]func(site) site{
		"without a fence": func(s site) site { return s },
		"held":            site.held,
		"a new version":   func(s site) site { return s.version(2) },
		"a fence":         func(s site) site { return s.fenced(1) },
		"killed after the fence": func(s site) site {
			s.rollBack(fence.Terms{Number: 1, Version: 1})
			return s.fenced(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := onSQLite(t, 3).clocked()
			s.after(library, lent{"past"})
			s = deploy(s)
			var post postOffice
			events := withLibrary(post.effect())
			all, once := books(0, 8)
			race(t, []*running{s.start(events...), s.start(events...)}, len(all), func(d *service.Decision, i int) error { return d.Put(all[i]) })
			if s.HoldReactions {
				s.HoldReactions = false
				s.start(events...)
			}
			s.outcomes("announce", len(all))
			require.Equal(t, once, post.calls())
		})
	}
}

func TestAFencedReleaseBeginsNoReaction(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	serving := s.version(2).fenced(1).start(library...)
	serving.put(lent{"a"})
	var post postOffice
	fenced := s.start(withLibrary(post.effect())...)
	fenced.requireFenced(lent{"b"})
	serving.put(lent{"c"})
	require.Empty(t, s.logged("waltz.claim:"))
	s.rollBack(fence.Terms{})
	fenced.put(lent{"d"})
	s.outcomes("announce", 1)
	require.Equal(t, map[string]int{"d": 1}, post.calls())
}

func TestAFanOutContinuesWithAnotherIndexAndBack(t *testing.T) {
	for _, third := range []int64{2, 100} { // 300 rows have two pages
		t.Run(fmt.Sprint(3*third, " rows"), func(t *testing.T) {
			if third > 2 {
				testrun.Long(t)
			}
			t.Parallel()
			s := onSQLite(t, 2).clocked().leased(200 * time.Millisecond)
			var charged sync.Map // the players, by their effects' keys
			charge := service.Effect("charge", func(_ context.Context, key string, b duesBilled) (any, error) {
				charged.Store(key, b.Player.Number)
				return nil, nil
			})
			first := teamRoster()
			old := s.start(first.withDues(charge, first.billing("bill", third))...)
			var want []int64
			for n := range 3 * third {
				require.NoError(t, old.tryPut(enrol(n, "p", "t0")))
				want = append(want, n, n)
			}
			old.put(duesCalled{"t0"})
			s.outcomes("charge", int(third))
			before := new(fence.History{Service: s.Name})
			for _, c := range s.log.All(0) {
				before = before.With(&c)
			}

			next := newRoster().withTeams("squad", everyPlayer)
			s.fenced(1).refuses("Keep the name bill,", next.withDues(charge, next.billing("bill2", 0), service.Ignore("bill"))...)
			events := next.withDues(charge, next.billing("bill", 2*third))
			require.Contains(t, s.fenced(1).plannedReactions(events...), "bill continues with the rows of players.squad")
			now := s.fenced(1).start(events...)
			now.put(duesCalled{"t0"})
			s.outcomes("charge", int(4*third))
			require.NoError(t, now.stop())
			_ = old.stop() // it may have ended at the takeover

			s.rollBack(*before.Current())
			s.unseal("players.squad")
			s.start(first.withDues(charge, first.billing("bill", 3*third))...)
			s.outcomes("charge", int(6*third))
			var got []int64
			for _, number := range charged.Range {
				got = append(got, number.(int64))
			}
			require.ElementsMatch(t, want, got)
		})
	}
}

func TestARenamedTimerIsRefusedUnlessItIsOtherWork(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	s.after(withAlarms(ring), s.alarmIn(week, "a", 1))
	wake := service.At("wake", alarms, "rings_at", func(d *service.Decision, key alarmKey, _ alarm) error { return d.Put(alarmRung{key}) })
	dropped := service.Ignore("ring")
	s.refuses(`add service.Ignore("ring")`, withAlarms(wake)...)
	s.refuses("the new reaction wake has the causes of ring", withAlarms(wake, dropped)...)
	s.start(withAlarms(wake.FromNowOn(), dropped)...)
	s.log.Advance(week)
	s.outcomes("wake", 1)
}

func TestAMissingReactionIsRefusedButEarlierReleasesStart(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	s.after(withLibrary(fine), lent{"a"})
	s.refuses("has the reaction fine, and this release lacks it", library...)
	mail := idleOn[lent]("mail")
	canary := s.start(withLibrary(fine, mail)...)
	canary.put(lent{"b"})
	s.after(withLibrary(fine), lent{"beside the canary"})
	require.NoError(t, canary.stop())
	rebuilt := s.emptied()
	rebuilt.after(withLibrary(fine), lent{"after the canary"})

	const lacks = "has the reaction mail, and this release lacks it"
	require.Contains(t, s.plannedReactions(withLibrary(fine)...), "warning: the service "+lacks)
	s.fenced(1).refuses(lacks, withLibrary(fine)...)
	s.refuses(lacks, withLibrary(fine, onStruck)...)
	s.refuses(lacks, withLibrary(fine, idleOn[lent]("email"))...)
	rebuilt.refuses("has the reaction fine,", withLibrary(mail)...)
	dropping := withLibrary(mail, service.Ignore("fine"))
	require.Contains(t, rebuilt.plannedReactions(dropping...), "fine is dropped by Ignore, and no task of it runs here (open tasks: 4,")
	rebuilt.after(dropping, lent{"dropped"})
	require.NotContains(t, rebuilt.plannedReactions(dropping...), "fine")
}

func TestTheServingReleaseRestartsWhateverAnotherHasRecorded(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	s.after(library, lent{"a"})
	s.after(withLibrary(fine), lent{"b"})
	// An earlier release of Waltz has recorded where the log ended at its Open, however late it ran.
	late := reaction.Record{Step: reaction.Claimed, Service: s.Name, Reaction: "mail", Claim: &reaction.Claim{}}
	key := reaction.Lane{Service: s.Name, Reaction: "mail"}.ClaimKey(0)
	s.log.Append(0, waltz.Transaction{Header: reaction.Header, Key: key, Data: late.Data()})
	s.after(withLibrary(fine), lent{"c"})
}

func TestAnUnreadableClaimOfADroppedReactionPreventsNoStart(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(withLibrary(fine), lent{"a"})
	partial := reaction.Record{Step: reaction.Claimed, Service: s.Name, Reaction: "mail", Claim: &reaction.Claim{Number: 5, Start: 1 << 62}}
	key := reaction.Lane{Service: s.Name, Reaction: "mail"}.ClaimKey(5)
	s.log.Append(0, waltz.Transaction{Header: reaction.Header, Key: key, Data: partial.Data()})
	s.after(withLibrary(fine), lent{"b"})
	s.after(withLibrary(fine), lent{"c"})
}

func TestThePlanTellsOfTheBacklogSinceARollback(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	s.advanceTo(time.January, 1, 0)
	first := withLibrary(withAlarms(onStruck)...)
	s.after(first, lent{"before"})
	second := slices.Concat(library, striking("0 12 1 * *"), withAlarms(ring, idleOn[lent]("mail")))
	r := s.start(second...)
	s.awaitKeys("waltz.schedule:", 1)
	r.put()
	require.Empty(t, s.plannedReactions(second...))
	require.NoError(t, r.stop())
	s.after(first, lent{"a"}, lent{"b"}, s.alarmIn(week, "a", 1), s.alarmIn(50*week, "a", 2))
	s.log.Advance(2 * time.Second)
	require.Contains(t, s.plannedReactions(second...), "change: the reaction mail continues with the tasks")
	s.advanceTo(time.March, 2, 0)

	plan := s.plannedReactions(second...)
	require.Contains(t, plan, "warning: the reaction mail has a backlog that no instance runs (open tasks: 2, the oldest from 2100-01-01")
	require.Contains(t, plan, "warning: the reaction strike has a backlog that no instance runs (open tasks: 3, the oldest from 2100-01-01T11")
	require.Contains(t, plan, "warning: the reaction ring has overdue timers that no instance runs (open tasks: 1, the oldest from 2100-01-08")
	s.start(second...)
	s.outcomes("ring", 1)
	s.outcomes("mail", 2)
	s.outcomes("strike", 3)
}

func TestAForeignTransactionWithTheKeyOfAReactionIsRefused(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.log.Append(0, waltz.Transaction{Header: 7, Key: reaction.Lane{Service: s.Name, Reaction: "fine"}.ClaimKey(0)})
	s.refuses("is not its record", withLibrary(fine)...)
}

func TestAnImpossibleScheduleIsRefused(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.refuses(`the reaction strike has the schedule "0 25-3 * * *": there is no hour "25"`, striking("0 25-3 * * *")...)
}
