package service_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// forReportDeploys returns a quiet site. Only SQLite is part of the short tests.
func (s site) forReportDeploys() site {
	if s.system != "sqlite" {
		testrun.Long(s.t)
	}
	s.Logger = slog.New(slog.DiscardHandler)
	return s.quick()
}

func (r *running) requireTotal(report judged, want int64) {
	r.t.Helper()
	rows, err := report.Get(r.t.Context(), r.Service, "")
	require.NoError(r.t, err)
	require.Equal(r.t, want, rows[0].N)
}

func TestAReleaseTakesOverOnlyWithReadableReports(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEachSystem(t, 2, func(t *testing.T, s site) {
		s = s.forReportDeploys()
		number := map[string]string{"sqlite": "json_extract(plan, '$')", "postgresql": "CAST(plan AS integer)"}[s.system]
		if number == "" {
			number = "CAST(plan AS decimal(9, 0))"
		}
		before := judge("total", "SELECT count(*) AS n FROM clients")
		edited := judge("total", "SELECT max("+number+") AS n FROM clients")
		old := s.start(shopWith(before, inBills)...)
		old.put(clientSet{1, "7"}, clientSet{2, "no number"}, aBill(1, 10))

		// The index has a seal, which must wait like the fence.
		indexed := append(shopWith(edited), teamRoster().kind())
		next := s.start(indexed...)
		s.eventually(func() bool {
			return strings.Contains(fmt.Sprint(next.Check(t.Context())), "the report total can't be read")
		})
		old.put(clientSet{3, "8"})
		old.requireTotal(before, 3)
		require.Equal(t, []string{"3|10"}, s.sql("SELECT a.n, b.n FROM total AS a, in_bills AS b"))

		require.NoError(t, old.tryPut(clientSet{2, "9"}))
		next.put(clientSet{4, "5"})
		next.requireTotal(edited, 9)
		s.eventually(func() bool { return s.sql("SELECT n FROM total")[0] == "9" })

		next.put(clientSet{2, "no number"})
		s.requireUnreadable(next, edited, "it is broken")
		require.NoError(t, next.readiness())
		s.after(indexed, clientSet{5, "1"})

		// The fenced instance still runs, and has started last.
		s.requireMove(backOnce)
		s.requireJudged(old, before, inBills)
	})
}

func TestAnEditedReportOfLargeTablesIsFilledBeforeTheInstanceIsReady(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := onSQLite(t, 1).forReportDeploys()
	type visited struct{ From int64 }
	many := service.Apply("visited", func(w *service.Writes, v visited) {
		for id := range int64(200) {
			shopClients.Put(w, v.From+id, shopClient{Visits: 2})
		}
	}, shopClients).AcceptUnlocked()
	for from := 0; from <= 10_000; from += 200 {
		s.raw(0, "visited", fmt.Sprintf(`{"From":%d}`, from))
	}
	before := judge("total", "SELECT count(*) AS n FROM clients")
	edited := judge("total", "SELECT sum(visits) AS n FROM clients")
	old := s.start(many, before.Event())
	s.eventually(func() bool { return old.Check(t.Context()) == nil })

	s.Now = nil // the fill begins after a second
	next := s.start(many, edited.Event())
	s.eventually(func() bool { return next.Check(t.Context()) == nil })
	next.requireTotal(edited, 20_400)
	old.requireTotal(before, 10_200)
}

func TestAFirstReportDoesNotWaitForTheReleaseThatBreaksIt(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).forReportDeploys()
	old := s.start(shopWith()...)
	old.put(aBill(1, 10))
	opened, err := service.Open(t.Context(), s.fenced(1).Options, shopWith(inBills)...)
	require.NoError(t, err)
	old.put(aBill(2, 10))
	require.ErrorContains(t, s.failureOf("SELECT * FROM in_bills"), "broken")

	var serving sync.WaitGroup
	serving.Go(func() { _ = opened.Run(t.Context()) })
	t.Cleanup(serving.Wait)
	next := &running{Service: opened, t: t}
	next.put(aBill(3, 10))
	require.NoError(t, next.readiness())
}

func TestAPlanChecksTheReports(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s = s.forReportDeploys()
		s.ReaderPrefix = "current_"
		planned := func(s site, all ...judged) (lines []string) {
			plan, err := service.Plan(t.Context(), s.Options, shopWith(all...)...)
			require.NoError(t, err)
			for _, f := range plan.Findings {
				if f.Part == "report" {
					lines = append(lines, strings.Join(strings.Fields(f.Level+" "+f.Action+" "+f.Name), " "))
				}
			}
			return lines
		}
		narrow := judge("money", "SELECT max(cents) AS n FROM bills")
		wide := judge("money", "SELECT sum(cents) AS n, count(*) AS bills FROM bills")
		s.after(shopWith(narrow), aBill(1, 10))
		s.start(shopWith(wide, inBills)...)
		s.readersSee("SELECT bills FROM current_money", "1")

		edited := judge("money", "SELECT min(cents) AS n FROM bills")
		require.Empty(t, planned(s, wide, inBills))
		for _, s := range []site{s, s.version(2).fenced(1)} {
			require.ElementsMatch(t, []string{"change alter money", "change create per_plan", "change drop in_bills"}, planned(s, edited, perPlan))
		}
		require.Equal(t, []string{"refusal"}, planned(s, judge("r", "SELECT cent AS n FROM bills")))
		require.Contains(t, planned(s, judge("r", "SELECT abs(cents, 1, 2) AS n FROM bills")), "refusal r")

		require.NoError(t, sqldb.Exec(t.Context(), s.address, "CREATE VIEW theirs AS SELECT bills FROM money"))
		require.Contains(t, planned(s, wide, judge("theirs", inBills.sql)), "refusal theirs")
		require.NotContains(t, planned(s, judge("money", wide.sql+" WHERE cents > 0")), "refusal")
		s.refuses(`the view "theirs" would no longer work`, shopWith(edited)...)
		s.refuses("it reads money", shopWith()...)
		require.Contains(t, planned(s, narrow), "warning", "a rollback may start")

		require.NoError(t, sqldb.Exec(t.Context(), s.address, "CREATE VIEW named AS SELECT bills FROM current_money"))
		require.Contains(t, planned(s.version(2).fenced(1), edited), "refusal")
		require.NotContains(t, planned(s.version(2).fenced(1), judge("money", wide.sql+" WHERE cents > 0")), "refusal")
	})
}
