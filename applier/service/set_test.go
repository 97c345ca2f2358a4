package service_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

func (s site) only(set ...waltz.Partition) site {
	return s.with(func(o *service.Options) { o.Partitions = set })
}

// keyIn returns a partition key of a partition.
func (r *running) keyIn(p waltz.Partition) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key ", i); r.Log().PartitionFor(key) == p {
			return key
		}
	}
}

func requireMisdirected(t *testing.T, err error, p waltz.Partition) {
	t.Helper()
	var e *applier.MisdirectedError
	require.ErrorAs(t, err, &e)
	require.Equal(t, p, e.Partition)
}

func TestTwoDatabasesShareALog(t *testing.T) {
	onAnySystem(t, 4, func(t *testing.T, s site) {
		s = s.clocked().fenced(1)
		var post postOffice
		events := withLibrary(fine, post.effect())
		even := s.only(2, 0).start(events...)
		oddSite := s.emptied().only(1, 3)
		odd := oddSite.start(events...)
		book := even.keyIn
		even.put(lent{book(0)}, lent{book(2)})
		odd.put(lent{book(1)}, lent{book(3)})
		s.outcomes("announce", 4)
		s.log.Advance(week)
		s.outcomes("fine", 4)
		require.Equal(t, map[string]int{book(0): 1, book(1): 1, book(2): 1, book(3): 1}, post.calls())
		require.ElementsMatch(t, []string{book(1), book(3)}, odd.rows(1, `SELECT id FROM loans WHERE fined`))
		require.NoError(t, odd.readiness())
		require.Len(t, odd.Stats().Memory, 2)

		requireMisdirected(t, odd.tryPut(returned{book(2)}), 2)
		_, err := loans.Get(t.Context(), odd.Service, book(0))
		requireMisdirected(t, err, 0)
		stale, _ := service.AllowStale(t.Context(), 0)
		_, err = loans.Get(stale, odd.Service, book(2))
		requireMisdirected(t, err, 2)
		_, err = loans.Get(stale, odd.Service, book(3))
		require.NoError(t, err)

		require.NoError(t, odd.stop())
		for _, other := range [][]waltz.Partition{nil, {1}, {0, 1, 3}} {
			_, err := oddSite.only(other...).try(events...)
			require.ErrorIs(t, err, applier.ErrOtherSet)
			require.ErrorContains(t, err, "give it the set 1,3")
		}
		oddSite.only(1, 4).refuses("the log has only partitions 0-3", events...)

		half := oddSite.version(2).only(3).start(events...)
		require.Equal(t, []string{book(3)}, half.rows(1, `SELECT id FROM loans WHERE fined`))
		require.Len(t, post.calls(), 4)
	})
}

func TestRequestsToASet(t *testing.T) {
	r := onSQLite(t, 8).only(5).start(library...)
	lend := service.Handle(r.Service, func(d *service.Decision, l lent) error {
		switch l.Book {
		case "":
			return service.Invalid(fmt.Errorf("name a book"))
		case "new":
			l.Book = d.NewID().String()
		}
		return d.Put(l)
	})
	post := func(book string, headers ...string) string {
		return send(lend, "POST /", fmt.Sprintf(`{"Book":%q}`, book), headers...)
	}
	require.Equal(t, `421 {"error":"nothing was done: partition 2 belongs to another database: this one has partition 5","partition":2}`, post(r.keyIn(2)))
	require.Contains(t, post(r.keyIn(0)), `"partition":0}`)
	for i := range 8 {
		require.Contains(t, post("", "Idempotency-Key", fmt.Sprint(i)), "400 ", "any instance refuses what needs no row")
		require.Contains(t, post("new"), `200 {"partition":5`, "random IDs stay in the set")
	}

	// With a key, every instance computes the same ID, and so the same partition.
	var id uuid.UUID
	for i := range 8 {
		res, err := r.Decide(t.Context(), fmt.Sprint("request ", i), func(d *service.Decision) error {
			id = d.NewID()
			return d.Put(lent{id.String()})
		})
		require.Equal(t, r.Log().PartitionFor(id.String()), res.Partition)
		if res.Partition != 5 {
			requireMisdirected(t, err, res.Partition)
		}
	}

	err := r.do(func(d *service.Decision) error {
		rowOf(d, loans, r.keyIn(5))
		_, err := loans.Get(t.Context(), r.Service, r.keyIn(1))
		return err
	})
	require.Equal(t, http.StatusInternalServerError, r.CodeOf(err).HTTPStatus(), "no database could do that: %v", err)
}

func TestAFollowUpStaysInItsSet(t *testing.T) {
	s := onSQLite(t, 3).clocked().leased(100 * time.Millisecond)
	var next map[string]string
	events := withLibrary(service.Then("next", 0, func(d *service.Decision, r returned) error { return d.Put(lent{next[r.Book]}) }))
	r := s.only(1, 2).start(events...)
	next = map[string]string{r.keyIn(1): r.keyIn(2), r.keyIn(2): r.keyIn(0)}
	r.put(lent{r.keyIn(1)}, returned{r.keyIn(1)})
	require.EqualValues(t, 2, s.outcomes("next", 1)[0].Partition)

	r.put(returned{r.keyIn(2)})
	s.awaitKeys("waltz.aside:", 1)
	soon(t, "the reason is logged", func() bool { return strings.Contains(r.logged(), "partition 0 belongs to another database") })
	require.Empty(t, s.log.All(0))
	require.NoError(t, r.stop())

	s.only(1, 2).start(events...)
	s.ask(reaction.Discard, "next")
	s.awaitKeys("waltz.aside:", 2) // the task is kept
}

func TestTimersAndSchedulesInSets(t *testing.T) {
	s := onSQLite(t, 3).clocked()
	s.advanceTo(time.January, 1, 0)
	events := slices.Concat(withAlarms(ring), []service.Event{service.Every("noon", "0 12 * * *", "UTC", func(*service.Decision, time.Time) error {
		return service.Unchanged()
	})})
	rest := s.only(1, 2).start(events...)
	first := s.emptied().only(0).start(events...)
	s.awaitKeys("waltz.schedule:", 1)
	first.put(s.alarmIn(time.Hour, first.keyIn(0), 1))
	rest.put(s.alarmIn(time.Hour, first.keyIn(2), 1))
	s.advanceTo(time.January, 1, 13)
	s.outcomes("ring", 2)
	s.outcomes("noon", 1)
	require.Equal(t, []string{first.keyIn(2) + "|1|1"}, rest.rows(3, rungAlarms))
	require.NoError(t, rest.stop())
}

// A deploy adds a column, an index and a report to a database without partition 0.
func TestADeployInASet(t *testing.T) {
	testrun.Long(t)
	onAnySystem(t, 3, func(t *testing.T, s site) {
		_, first := cardsWith(func(_ drawn, c *card) { c.N++ })
		all := s.emptied().start(first)
		all.put(drawn{Card: all.keyIn(0)}, drawn{Card: all.keyIn(1)}, drawn{Card: all.keyIn(2)}, drawn{Card: all.keyIn(2)})
		require.NoError(t, all.stop())
		s = s.only(1, 2).quick()
		s.after([]service.Event{first})

		cards := newCards[notedCard]()
		byKey := service.NewGroup(cards, "own", func(key string, _ notedCard) (string, bool) { return key, true }).PartitionBy(func(key string) string { return key })
		total := service.NewReport[struct{ N int64 }]("total", reports.Select(`SELECT coalesce(sum(n), 0) AS n FROM cards`))
		r := s.start(total.Event(), onDrawn(cards, withoutNote, func(d notedDrawn, c *notedCard) {
			c.N++
			keepNote(&c.Note, d)
		}))
		r.put(notedDrawn{Card: r.keyIn(2), Note: new("late")})
		soon(t, "it is ready", func() bool { return r.readiness() == nil })
		page, err := byKey.Get(t.Context(), r.Service, r.keyIn(1), service.Range[string]{})
		require.NoError(t, err)
		require.Len(t, page.Entries, 1)
		_, err = byKey.Get(t.Context(), r.Service, r.keyIn(0), service.Range[string]{})
		requireMisdirected(t, err, 0)
		require.Equal(t, []string{"4"}, r.rows(1, `SELECT n FROM total`))
		require.Len(t, s.log.All(0), 1, "the fence of other sets is theirs")
	})
}
