package service_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
)

// indexesOf returns the table of each index that some tables have, except for their primary keys.
func (s site) indexesOf(tables ...string) map[string]string {
	all := map[string]string{}
	require.NoError(s.t, viewdb.With(s.address, func(db viewdb.DB) error {
		for _, table := range tables {
			names, err := db.Catalog().IndexNames(s.t.Context(), table)
			if err != nil {
				return err
			}
			for _, name := range names {
				all[name] = table
			}
		}
		return nil
	}))
	return all
}

func (s site) dropIndexes(all map[string]string) {
	require.NotEmpty(s.t, all)
	for name, table := range all {
		if strings.HasPrefix(s.address, "mysql") {
			name += " ON " + table
		}
		s.execAll("DROP INDEX " + name)
	}
}

func TestDroppedIndexesComeBackAtTheNextStart(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s = s.quick()
		events := append(shopWith(perPlan), onIndexedCards)
		first := s.start(events...)
		first.put(billSet{Key: billKey{"a", 1}, Bill: shopBill{Client: 1, Cents: 5, Total: "1"}})
		s.requireJudged(first, perPlan)
		require.NoError(t, first.stop())
		tables := append(s.reportTables(), "bills", "cards")
		all := s.indexesOf(tables...)
		s.dropIndexes(all)

		r := s.start(events...)

		require.Equal(t, all, s.indexesOf(tables...))
		r.put(clientSet{1, "pro"})
		s.requireJudged(r, perPlan)
	})
}

func TestAServiceThatMayNotRestoreAnIndexStillStarts(t *testing.T) {
	s := newSite(t, "postgresql", 1)
	s.after([]service.Event{onIndexedCards})
	s.dropIndexes(s.indexesOf("cards"))

	r := s.limited().start(onIndexedCards)

	require.Regexp(t, "a missing index could not be created.*CREATE INDEX", r.logged())
}

// MariaDB gives the time a default of zeros, and MySQL 8.4 refuses JSON_TABLE over a column of another report.
func TestReportsGroupByTimesAndExpandLists(t *testing.T) {
	type shipped struct {
		ID    int64
		At    time.Time
		Items string
	}
	type parcel struct {
		At    time.Time
		Items string
	}
	parcels := service.NewTable[int64, parcel]("parcels")
	onShipped := service.Apply("shipped", func(w *service.Writes, e shipped) { parcels.Put(w, e.ID, parcel{e.At, e.Items}) }, parcels)
	byTime := judge("by_time", "SELECT a.at, count(b.id) AS n FROM parcels a LEFT JOIN parcels b ON b.id = a.id + 1 GROUP BY a.at")
	late := judge("late", "SELECT id AS n, items FROM parcels WHERE id > 1")
	pieces := judge("pieces", "SELECT j.n FROM late l, JSON_TABLE(l.items, '$[*]' COLUMNS (n int PATH '$')) j")

	onSystems(t, []string{"mariadb"}, 1, func(t *testing.T, s site) {
		s = s.quick()
		r := s.start(onShipped, byTime.Event(), late.Event(), pieces.Event())
		at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

		r.put(shipped{1, at, "[1]"}, shipped{2, at, "[2, 3]"})

		s.requireJudged(r, byTime, late)
		require.ElementsMatch(t, []string{"2", "3"}, s.sql("SELECT n FROM pieces"))
		require.NoError(t, pieces.Verify(t.Context(), r.Service))
	})
}
