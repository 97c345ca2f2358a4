package main

import (
	"fmt"
	"strings"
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
}
