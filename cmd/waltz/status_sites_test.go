package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestAHealthyStatusHasOneLineAboutItsCopies(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		a, _ := m.twoSites()
		m.pass(time.Minute)
		m.stall("other", "a").start()
		m.pass(time.Minute)
		a.sell(2)
		m.pass(time.Minute)

		v := m.status()

		require.True(m, v.Well, "%s", health.Printed{Verdict: v})
		require.Len(m, v.Findings(), 1)
		require.Contains(m, v.Findings()[0].Text, "The copies, in 3 pairs, were last compared at")
		require.Equal(m, 3, strings.Count(m.must(`waltz service list --log "$LOG"`), "In use: "))
	})
}

func TestADiscardInEachSiteIsNoDifference(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		a, b := m.twoSites()
		a.refuseInserts("sales")
		b.refuseInserts("sales")
		result, err := a.Decide(m.Context(), "", func(d *service.Decision) error { return d.Put(itemSold{2}) })
		require.NoError(m, err)
		m.pass(time.Second)
		discard := fmt.Sprintf("waltz dead discard --view shop --partition 0 --id %d --reason test --db ", result.ID)

		m.must(discard + a.db)
		m.turns(health.Bad, "discard them there, too")
		m.must(discard + b.db)

		m.turnsGreen()
	})
}

func TestADiscardShowsOnEachDatabase(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	for _, system := range []string{"postgresql", "mariadb"} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			m := marketOnPostgreSQL(t)
			a := m.stall("shop", "a").start()
			a.sell(1)
			b := m.stall("shop", "b")
			b.db = databaseOn(t, system)
			b.start().sell(1)
			b.exec("ALTER TABLE sales ADD CONSTRAINT refuse CHECK (id <> 2)")
			id := a.sell(2)
			m.turns(health.Bad, "dead letter")

			m.must(fmt.Sprintf(`waltz dead discard --view shop --partition 0 --id %d --reason test --db "$SECOND_DB"`, id))
			for _, s := range m.stalls { // a start publishes at once
				s.halt()
				s.start().sell(1)
			}

			m.turns(health.Bad, "operators have discarded 0 in the first, and 1 in the second")
		})
	}
}

func TestADiscardOfAPrivateKindIsNoDifference(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		m.stall("first", "").start()
		second := m.stall("second", "")
		notes := service.NewTable[string, seatNote]("notes")
		second.events = append(second.events, service.Apply("noted", func(w *service.Writes, n seatNote) { notes.Put(w, n.Text, n) }, notes))
		second.start().refuseInserts("notes")
		m.pass(time.Minute)
		result, err := second.Decide(m.Context(), "", func(d *service.Decision) error { return d.Put(seatNote{"a"}) })
		require.NoError(m, err)
		m.pass(time.Second)

		m.must(fmt.Sprintf("waltz dead discard --view second --partition 0 --id %d --reason test --db %s", result.ID, second.db))
		m.pass(2 * time.Minute)

		m.turnsGreen()
	})
}

func TestANewVersionUnderLoadNeedsNoComparison(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		first := m.stall("first", "").start()
		second := m.stall("second", "").start()
		m.pass(time.Minute)
		first.sell(1)
		m.pass(time.Minute)

		first.sell(1)
		second.halt()
		second.Version = 2
		second.Fence = 1
		second.start().sell(1)
		m.pass(2 * contract.WindowLife)

		m.turnsGreen()
	})
}

func TestThePlanInStagingLeavesProductionAlone(t *testing.T) {
	t.Parallel()
	m := marketOnPostgreSQL(t)
	production := m.stall("shop", "a").start()
	production.sell(1)
	staging := m.stall("shop", "staging")
	staging.Fence = 1
	planned := func() string {
		plan, err := service.Plan(t.Context(), staging.options(), staging.events...)
		require.NoError(t, err)
		return fmt.Sprintf("%+v", plan)
	}
	require.Contains(t, planned(), "stop the instances there")

	// A copy of a running database still lists its instances.
	client := m.client()
	running, err := contract.Load(t.Context(), client)
	require.NoError(t, err)
	production.halt()
	editCatalog(t, client, func(c *contract.Catalog) { c.Services = running.Services })
	require.NoError(t, client.Close())
	m.copyLog()
	m.log += "&environment=staging"

	require.NotContains(t, planned(), "stop the instances there")
	require.Contains(t, planned(), "leave those alone")

	m.stalls = []*stall{staging.start()}
	m.await("why the takeover waits", func(v health.Verdict) bool {
		return strings.Contains(health.Printed{Verdict: v}.String(), `reports "the takeover waits`)
	})
	require.NotContains(t, health.Printed{Verdict: m.status()}.String(), "stop the instances there")
}

func TestSitesThatStartTogetherUnderLoadAreComparedAtOnce(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		a := m.stall("shop", "a").start()
		a.sell(1)
		m.pass(time.Minute + time.Second)

		b := m.stall("shop", "b").start()
		b.sell(2)
		m.pass(2 * time.Minute)

		v := m.status()
		require.True(m, v.Well, "%s", health.Printed{Verdict: v})
		require.Contains(m, v.Findings()[0].Text, "not compared: 0 of the last 2 windows with changes")
		require.Contains(m, v.Findings()[0].Text, "older rows need waltz service compare")

		m.must(`waltz service compare --db "$FIRST_DB" --db "$SECOND_DB" --log "$LOG"`)
		require.NotContains(m, m.status().Findings()[0].Text, "older rows")
	})
}

func TestChangesDuringTheRestartOfASiteAreCompared(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		a, b := m.twoSites()
		m.pass(contract.WindowLife)
		b.halt()
		b.exec("UPDATE sales SET n = 7")
		m.pass(time.Minute)

		a.sell(1)
		m.pass(time.Minute)
		b.start()

		m.turns(health.Bad, "disagree on the values of sales.n")
	})
}

func TestTheStatusCountsAServiceAndItsTasksOnceForAllSites(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		var down atomic.Bool
		a := m.stall("shop", "a").withEffect(&down).start()
		m.pass(time.Second)
		b := m.stall("shop", "b").withEffect(&down).start()
		a.sell(1)
		m.pass(time.Minute)

		down.Store(true)
		b.sell(2)
		m.turns(health.Bad, "dead-lettered task")

		printed := health.Printed{Verdict: m.status()}.String()
		require.Contains(m, printed, "1 service, 2 instances known to be ready")
		require.Contains(m, printed, "1 reaction: 0 open, 0 failing, 1 dead")
		require.Equal(m, 1, strings.Count(printed, "dead-lettered task"))
		require.Contains(m, printed, "the provider is down")
	})
}

// subscribedSites starts two sites with a subscription, whose receiver gives one answer. The first site runs it.
func (m *market) subscribedSites(answer error) (a, b *stall) {
	feed := service.Subscribe("feed", func(context.Context, []service.Message) error { return answer }, itemSold{})
	a, b = m.stall("shop", "a"), m.stall("shop", "b")
	a.events = append(a.events, feed.With(service.ReactionOptions{Timeout: time.Second}))
	b.events = a.events

	a.start().sell(1)
	m.pass(time.Second)
	b.start()
	m.pass(time.Minute)
	return a, b
}

func TestAStoppedSiteDoesNotSayThatNobodyRunsAReaction(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		a, b := m.subscribedSites(nil)
		b.halt()
		a.sell(2)
		m.pass(2 * time.Minute)

		m.stalls = []*stall{b}
		printed := health.Printed{Verdict: m.status()}.String()

		require.Contains(m, printed, "No instance can decide")
		require.NotRegexp(m, "No instance runs|seems overdue", printed)
	})
}

func TestOnlyTheSiteThatKnowsAnErrorJudgesAFailingSubscription(t *testing.T) {
	t.Parallel()
	inMarket(t, func(m *market) {
		_, b := m.subscribedSites(errors.New("the receiver is down"))
		m.pass(2 * time.Minute)

		both := health.Printed{Verdict: m.status()}.String()
		m.stalls = []*stall{b}
		other := health.Printed{Verdict: m.status()}.String()

		require.Contains(m, both, "the receiver is down")
		require.NotContains(m, both, "may hang")
		require.Contains(m, other, "Its calls may be failing in another site")
	})
}
