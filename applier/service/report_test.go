package service_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
)

// A shop whose clients and bills are in different partitions, so that two batches write the two sides
// of a join at the same time.
type (
	shopClient struct {
		Plan   string
		Visits int64
	}
	billKey struct {
		Branch string
		Number int64
	}
	shopBill struct {
		Client int64
		Cents  int64
		Total  string `waltz:"type=decimal(12,2)"`
		PaidAt *time.Time
	}
	clientSet struct {
		ID   int64
		Plan string // "" removes the client
	}
	billSet struct {
		Key  billKey
		How  string
		Bill shopBill
	}
)

var (
	shopClients = service.NewTable[int64, shopClient]("clients").PartitionBy(func(id int64) string { return fmt.Sprint(id) })
	shopBills   = service.NewTable[billKey, shopBill]("bills").PartitionBy(func(k billKey) string { return k.Branch })

	onClientSet = service.Apply("client_set", func(w *service.Writes, c clientSet) {
		if c.Plan == "" {
			shopClients.Delete(w, c.ID)
			return
		}
		shopClients.Upsert(w, c.ID, func(row *shopClient) {
			row.Plan = c.Plan
			row.Visits++
		})
	}, shopClients)
	onBillSet = service.Apply("bill_set", func(w *service.Writes, b billSet) {
		switch b.How {
		case "insert":
			shopBills.Insert(w, b.Key, b.Bill)
		case "delete":
			shopBills.Delete(w, b.Key)
		case "replace":
			shopBills.Delete(w, b.Key)
			shopBills.Insert(w, b.Key, b.Bill)
		case "add":
			shopBills.Upsert(w, b.Key, func(row *shopBill) { row.Cents += b.Bill.Cents })
		default:
			shopBills.Put(w, b.Key, b.Bill)
		}
	}, shopBills)
)

// judged is a report, and the SELECT that judges it.
type judged struct {
	name, sql string
	*service.Report[struct{ N int64 }]
}

func judge(name, sql string) judged {
	return judged{name, sql, service.NewReport[struct{ N int64 }](name, reports.Select(sql))}
}

func shopWith(all ...judged) []service.Event {
	events := []service.Event{onClientSet, onBillSet}
	for _, r := range all {
		events = append(events, r.Event())
	}
	return events
}

// quick makes instances look at their reports more often.
func (s site) quick() site { return s.with(func(o *service.Options) { o.Now = time.Now }) }

// failureOf returns the error of a query on a connection that the service knows nothing of.
func (s site) failureOf(query string) error {
	return sqldb.With(s.address, func(db *sql.DB) error {
		rows, err := db.QueryContext(s.t.Context(), query)
		if err == nil {
			columns, _ := rows.Columns()
			_, err = linesOf(rows, len(columns))
		}
		return err
	})
}

// requireJudged waits until reports can be read, and compares them with their SELECTs.
func (s site) requireJudged(r *running, all ...judged) {
	s.t.Helper()
	for _, report := range all {
		var rows []struct{ N int64 }
		var err error
		s.eventually(func() bool {
			rows, err = report.Get(s.t.Context(), r.Service, "")
			return !errors.Is(err, service.ErrReportUnavailable) && s.failureOf("SELECT * FROM "+report.name) == nil
		})
		require.NoError(s.t, err)
		want := s.sql(report.sql)
		require.ElementsMatch(s.t, want, s.sql("SELECT * FROM "+report.name), report.name)
		require.Len(s.t, rows, len(want))
		require.NoError(s.t, report.Verify(s.t.Context(), r.Service))
	}
}

// requireUnreadable checks that Go and SQL readers of a report get an error.
func (s site) requireUnreadable(r *running, report judged, reason string) {
	s.t.Helper()
	_, err := report.Get(s.t.Context(), r.Service, "")
	require.ErrorIs(s.t, err, service.ErrReportUnavailable)
	require.ErrorContains(s.t, err, reason)
	require.Equal(s.t, service.CodeUnavailable, r.CodeOf(err))
	require.ErrorContains(s.t, s.failureOf("SELECT * FROM "+report.name), "broken")
}

// reportTables returns the names of the tables that the database has for reports.
func (s site) reportTables() []string {
	var names []string
	require.NoError(s.t, viewdb.With(s.address, func(db viewdb.DB) error {
		all, err := db.Catalog().Relations(s.t.Context())
		for _, r := range all {
			if strings.HasPrefix(r.Name, viewstate.ReportsPrefix(s.Name)) {
				names = append(names, r.Name)
			}
		}
		return err
	}))
	return names
}

// changeShop makes random changes on some instances at once.
func changeShop(t *testing.T, seed uint64, n int, instances ...*running) {
	const writers = 4
	errs := make([]error, writers)
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(w)))
			r := instances[w%len(instances)]
			for range n / writers {
				if err := r.tryPut(shopChange(random)); err != nil && r.CodeOf(err) != service.CodeDeclined {
					errs[w] = err
					return
				}
			}
		})
	}
	all.Wait()
	require.NoError(t, errors.Join(errs...))
}

func shopChange(random *rand.Rand) any {
	if random.IntN(3) == 0 {
		return clientSet{ID: random.Int64N(8), Plan: []string{"", "free", "Free", "pro"}[random.IntN(4)]}
	}
	b := billSet{
		Key:  billKey{[]string{"a", "A", "b/%", "ü'"}[random.IntN(4)], random.Int64N(5)},
		How:  []string{"insert", "delete", "replace", "add", "put"}[random.IntN(5)],
		Bill: shopBill{Client: random.Int64N(9), Cents: random.Int64N(1000), Total: fmt.Sprintf("%d.%02d", random.IntN(200), random.IntN(100))},
	}
	if random.IntN(3) > 0 {
		b.Bill.PaidAt = new(time.Date(2025, 1, 1, random.IntN(72), 0, 0, 0, time.UTC))
	}
	return b
}

var (
	// Its column bills has the name of a table.
	perPlan = judge("per_plan", `SELECT c.plan, count(*) AS bills, sum(b.cents) AS n FROM bills b JOIN clients c ON c.id = b.client GROUP BY c.plan`)
	unpaid  = judge("unpaid", `SELECT id AS n, plan FROM clients WHERE EXISTS (SELECT 1 FROM bills WHERE client = clients.id AND paid_at IS NULL)`)
	largest = judge("largest", `SELECT b.branch, b.number, b.cents AS n, c.visits FROM bills b LEFT JOIN clients c ON c.id = b.client
		ORDER BY b.cents DESC, b.branch, b.number LIMIT 4`)
	perDay   = judge("per_day", `SELECT date(paid_at) AS day, max(paid_at) AS latest, count(DISTINCT client) AS n FROM bills GROUP BY date(paid_at)`)
	ofReport = judge("best_plan", `SELECT coalesce(max(n), 0) AS n FROM per_plan`)
	inBills  = judge("in_bills", `SELECT coalesce(sum(cents), 0) AS n FROM bills`)
)

func TestReportsEqualTheirSelects(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 3, func(t *testing.T, s site) {
		s = s.quick()
		n := testrun.Size(60, 400, 5000)
		first := s.start(shopWith(perPlan, unpaid)...)
		changeShop(t, 1, n, first)
		s.requireJudged(first, perPlan, unpaid)

		// The new reports are filled while the first instance writes, and it then keeps them, too.
		var writing sync.WaitGroup
		writing.Go(func() { changeShop(t, 2, n, first) })
		all := []judged{perPlan, largest, perDay, ofReport}
		second, err := s.try(shopWith(all...)...)
		writing.Wait()
		require.NoError(t, err)
		s.requireJudged(second, all...)
		changeShop(t, 3, n, first, second)
		s.requireJudged(second, all...)
		require.NoError(t, unpaid.Verify(t.Context(), first.Service), "a program keeps its reports while it runs")
		require.NotContains(t, first.logged()+second.logged(), "is broken")

		before := len(s.reportTables())
		require.NoError(t, first.stop())
		s.eventually(func() bool { return len(s.reportTables()) < before })
		require.Error(t, s.failureOf("SELECT * FROM unpaid"))
		changeShop(t, 4, n, second)
		s.requireJudged(second, all...)
	})
}

func TestAPastedReportWithJSON(t *testing.T) {
	onSystems(t, []string{"postgresql"}, 1, func(t *testing.T, s site) {
		type row struct{ Doc string }
		report := service.NewReport[row]("docs", reports.Select(" SELECT json_build_object('all', json_agg(c.* ORDER BY id)) AS doc\n   FROM clients c;"))
		r := s.start(onClientSet, report.Event())
		require.NoError(t, r.tryPut(clientSet{1, "free"}))
		require.NoError(t, r.tryPut(clientSet{1, "pro"}))
		rows, err := report.Get(t.Context(), r.Service, "")
		require.NoError(t, err)
		require.Equal(t, []row{{`{"all" : [{"id":1,"plan":"pro","visits":2}]}`}}, rows)
		require.NoError(t, report.Verify(t.Context(), r.Service))
	})
}

func TestAReportNestsLargeJSON(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onSystems(t, []string{"mariadb"}, 1, func(t *testing.T, s site) {
		docs := judge("docs", `SELECT count(*) AS n, json_object('ids', json_arrayagg(id), 'plans', json_objectagg(id, plan)) AS doc
			FROM clients GROUP BY visits ORDER BY n, visits LIMIT 3`)
		r := s.start(shopWith(docs)...)

		require.NoError(t, r.tryPut(clientSet{1, "free"}))
		require.NoError(t, r.tryPut(clientSet{2, strings.Repeat("x", 530_000)}))

		s.requireJudged(r, docs)
	})
}

// The servers disagree on whether that has a grand total.
func TestARollupOverNoRows(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onSystems(t, []string{"mariadb"}, 1, func(t *testing.T, s site) {
		totals := judge("totals", "SELECT plan, count(*) AS n FROM clients GROUP BY plan WITH ROLLUP")
		r := s.start(shopWith(totals)...)
		s.requireJudged(r, totals)
		for _, plan := range []string{"free", ""} {
			require.NoError(t, r.tryPut(clientSet{1, plan}))
			s.requireJudged(r, totals)
		}
	})
}

type takings struct {
	Plan    string
	Total   string `waltz:"type=decimal(14,2)"`
	Average float64
	Bills   int32
	Large   bool
	Latest  *time.Time
	Day     *time.Time `waltz:"type=date"`
}

var takingsByPlan = service.NewReport[takings]("takings", reports.Select(`
	SELECT plan, sum(total) AS total, avg(cents) AS average, count(*) AS bills, max(total) > 20 AS large,
		max(paid_at) AS latest, date(max(paid_at)) AS day
	FROM bills JOIN clients ON clients.id = bills.client GROUP BY plan`)).Index("plan")

func TestAReportIsReadWithItsTypes(t *testing.T) {
	at := time.Date(2025, 3, 1, 23, 30, 0, 1000, time.UTC)
	given := []any{
		clientSet{1, "pro"},
		clientSet{2, "free"},
		billSet{Key: billKey{"a", 1}, Bill: shopBill{Client: 1, Cents: 1, Total: "100.10", PaidAt: &at}},
		billSet{Key: billKey{"b", 2}, Bill: shopBill{Client: 1, Cents: 2, Total: "9.20"}},
		billSet{Key: billKey{"c", 3}, Bill: shopBill{Client: 2, Cents: 3, Total: "9.00"}},
	}
	pro := takings{Plan: "pro", Total: "109.30", Average: 1.5, Bills: 2, Large: true, Latest: &at, Day: new(at.Truncate(24 * time.Hour))}
	free := takings{Plan: "free", Total: "9.00", Average: 3, Bills: 1}
	check := func(t *testing.T, get func(clauses string, args ...any) ([]takings, error)) {
		want := func(clauses string, arg any, rows ...takings) {
			got, err := get(clauses, arg)
			require.NoError(t, err, clauses)
			require.Equal(t, append([]takings{}, rows...), got, clauses)
		}
		want("WHERE total > $1 ORDER BY total", "8.5", free, pro)
		want("WHERE total = $1", "109.3", pro)
		want("WHERE latest = $1", at.In(time.FixedZone("", 7200)), pro)
		want("WHERE day >= ?", *pro.Day, pro)
		want("WHERE plan = $1", "'none")
		_, err := get("plan = $1", "pro")
		require.ErrorContains(t, err, "SELECT * FROM takings plan = $1")
	}
	events := []service.Event{onClientSet, onBillSet, takingsByPlan.Event()}
	box := service.NewSandbox(events...)
	require.NoError(t, box.Given(given...))
	check(t, func(clauses string, args ...any) ([]takings, error) { return takingsByPlan.In(box, clauses, args...) })
	onEachSystem(t, 2, func(t *testing.T, s site) {
		r := s.start(events...)
		for _, value := range given {
			require.NoError(t, r.tryPut(value))
		}
		check(t, func(clauses string, args ...any) ([]takings, error) {
			return takingsByPlan.Get(t.Context(), r.Service, clauses, args...)
		})
		require.NoError(t, takingsByPlan.Verify(t.Context(), r.Service))
	})
}

func TestAWrongReportIsRefused(t *testing.T) {
	s := onSQLite(t, 1).tables("CREATE TABLE notes (n INTEGER)")
	for want, report := range map[string]judged{
		"report r, line 2, column 13: there is no column cent here: did you mean \"cents\"?\n\tSELECT sum(cent) AS n\n\t           ^": judge("r", "\n\tSELECT sum(cent) AS n\n\tFROM bills"),

		"line 1, column 15: the service keeps no table notes": judge("r", "SELECT n FROM notes"),
		"level, or run the query with Service.Read":           judge("r", "WITH RECURSIVE a AS (SELECT 1 AS n) SELECT n FROM a"),
		"line 1, column 8: random is not known":               judge("r", "SELECT random() AS n FROM bills"),
		"has a field for the column n, but the SELECT":        judge("r", "SELECT cents FROM bills"),
		`"bills" is declared twice`:                           judge("bills", inBills.sql),
		`report "No": want a name`:                            judge("No", inBills.sql),
		"already has a table or a view with this name":        judge("notes", inBills.sql),
	} {
		s.refuses(want, shopWith(report)...)
	}
	wrong := judge("r", "SELECT cent AS n FROM bills")
	_, err := wrong.In(service.NewSandbox(shopWith(wrong)...), "")
	require.ErrorContains(t, err, "report r, line 1, column 8")
	require.NotContains(t, err.Error(), "another database")

	nullable := judge("r", "SELECT sum(cents) AS n FROM bills")
	r := s.start(shopWith(nullable)...)
	_, err = nullable.Get(t.Context(), r.Service, "")
	require.ErrorContains(t, err, "column n: the value is NULL: make the field a pointer")
	_, err = inBills.Get(t.Context(), r.Service, "")
	require.ErrorContains(t, err, "does not have the report in_bills")
}

func TestASandboxChecksOnlyTheReportsThatItComputes(t *testing.T) {
	monthly := judge("monthly", "SELECT date_trunc('month', paid_at) AS month, count(*) AS n FROM bills GROUP BY 1")
	box := service.NewSandbox(shopWith(monthly, perPlan, ofReport)...)
	_, err := monthly.In(box, "")
	require.ErrorContains(t, err, "set Sandbox.Database")
	rows, err := ofReport.In(box, "")
	require.NoError(t, err)
	require.Len(t, rows, 1)
}

func aBill(number, cents int64) billSet {
	return billSet{Key: billKey{"a", number}, Bill: shopBill{Cents: cents}}
}

// asStranger commits transactions with a program that has no reports, and lets it apply them.
func (s site) asStranger(values ...any) { s.after(shopWith(), values...) }

func TestAReportIsNeverOutdatedUnnoticed(t *testing.T) {
	onAnySystem(t, 2, func(t *testing.T, s site) {
		s.after(shopWith(inBills), aBill(1, 10))
		s.Logger = slog.New(slog.DiscardHandler)
		opened, err := service.Open(t.Context(), s.Options, shopWith(inBills)...) // its lease keeps the report
		require.NoError(t, err)
		defer opened.Close()
		s.asStranger(aBill(2, 20))
		require.ErrorContains(t, s.failureOf("SELECT * FROM in_bills"), "broken")

		// No batch of a program with the report closes the gap.
		ctx, stop := context.WithCancel(t.Context())
		var serving sync.WaitGroup
		defer serving.Wait()
		defer stop()
		serving.Go(func() { _ = opened.Run(ctx) })
		r := &running{Service: opened, t: t}
		r.put(aBill(3, 30))
		rows, err := inBills.Get(t.Context(), opened, "")
		if err == nil { // it has been repaired already
			require.EqualValues(t, 60, rows[0].N)
		} else {
			require.ErrorContains(t, err, "an instance that has no reports")
		}
		s.requireJudged(s.quick().start(shopWith(inBills)...), inBills)
	})
}

func TestReportsRecoverFromARollingDeploy(t *testing.T) {
	testrun.Long(t)
	onAnySystem(t, 2, func(t *testing.T, s site) {
		s = s.quick()
		old := s.start(shopWith()...)
		changeShop(t, 1, 40, old)
		r := s.start(shopWith(perPlan, inBills)...)
		for seed := range uint64(20) {
			changeShop(t, seed, 20, old, r)
			if err := perPlan.Verify(t.Context(), r.Service); !errors.Is(err, service.ErrReportUnavailable) {
				require.NoError(t, err)
			}
		}
		require.NoError(t, old.stop())
		s.requireJudged(r, perPlan, inBills)
		require.NotContains(t, r.logged(), "is corrected", "nothing needs correcting")

		// The rollback removes them.
		require.NoError(t, r.stop())
		old = s.start(shopWith()...)
		s.eventually(func() bool { return len(s.reportTables()) == 0 })
		require.ErrorContains(t, s.failureOf("SELECT * FROM per_plan"), "per_plan")
		changeShop(t, 2, 20, old)
	})
}

func TestAFailingReportBlocksNoRowAndIsRepaired(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s = s.quick()
		number := map[string]string{"sqlite": "json_extract(plan, '$')", "postgresql": "CAST(plan AS integer)"}[s.system]
		if number == "" {
			number = "CAST(plan AS decimal(9, 0))"
		}
		fails := judge("fails", "SELECT id, max("+number+") AS n FROM clients GROUP BY id")
		counts := judge("counts", "SELECT count(*) AS n FROM clients")
		r := s.start(shopWith(fails, counts)...)
		r.put(clientSet{1, "7"}, clientSet{2, "secret"}, clientSet{3, "8"})
		s.requireUnreadable(r, fails, "it is broken")
		s.requireJudged(r, counts)
		require.NoError(t, r.readiness())
		s.eventually(func() bool { return r.Stats().Reports[0].Broken != "" })
		require.NotContains(t, r.Stats().Reports[0].Broken+r.logged(), "secret")

		r.put(clientSet{2, "9"})
		s.requireJudged(r, fails, counts)

		// Nor does a failure block them that has nothing to do with the data.
		steps := s.reportTables()
		changes := steps[slices.IndexFunc(steps, func(name string) bool { return strings.HasSuffix(name, "_changes") })]
		require.NoError(t, sqldb.Exec(t.Context(), s.address, "DROP TABLE "+changes))
		require.NoError(t, r.tryPut(clientSet{4, "10"}))
		s.eventually(func() bool { return len(s.sql("SELECT id FROM clients")) == 4 })
		s.requireJudged(r, fails, counts)
	})
}

func TestReportsFollowDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		sold := judge("sold", "SELECT count(*) AS n FROM sales")
		var refuses sync.Map
		picky := service.On("sold", func(_ context.Context, _ service.Tx, s sale) error {
			if _, is := refuses.Load(s.Seat); is {
				return errors.New("not this one")
			}
			return nil
		}, service.ChangesNothing[sale]())
		s.Policy = applier.PolicyQuarantineKey
		refuses.Store("A1", true)
		for i, seat := range []string{"A1", "B1", "A1", "B2"} { // the second A1 is held in the middle of a batch
			s.raw(0, "sold", fmt.Sprintf(`{"Seat":%q,"Customer":%d}`, seat, i), seatLock(seat))
		}
		r := s.start(onSale, picky, sold.Event())
		rows, err := sold.Get(t.Context(), r.Service, "")
		require.ErrorAs(t, err, new(*txcontext.IncompleteError))
		require.EqualValues(t, 2, rows[0].N)
		_, text := r.Explain(err)
		require.Contains(t, text, "until an operator")

		settle()
		refuses.Clear()
		s.retry(0)
		settle()
		require.Equal(t, []string{"3"}, s.sql("SELECT n FROM sold"))
		require.NotContains(t, r.logged(), "is broken")
	})
}

func TestOwnSQLBesideReports(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		setting := "'on'"
		if s.system == "postgresql" {
			setting = "current_setting('enable_seqscan')"
		}
		own := service.On("bill_set", func(ctx context.Context, tx service.Tx, b billSet) error {
			if b.Bill.Cents == 13 {
				return tx.Exec(ctx, "UPDATE /* a fee */ bills SET cents = cents + 1000")
			}
			return tx.Exec(ctx, "INSERT INTO audit SELECT "+setting+" FROM bills WHERE number = 1")
		}, service.ChangesNothing[billSet]())
		s = s.quick().tables("CREATE TABLE IF NOT EXISTS audit (setting varchar(9))")
		r := s.start(append(shopWith(inBills), own)...)
		r.put(aBill(1, 10), aBill(2, 20))
		s.requireJudged(r, inBills)
		require.Equal(t, []string{"on", "on"}, s.sql("SELECT * FROM audit"))
		require.NotContains(t, r.logged(), "is broken")

		r.put(aBill(3, 13))
		s.requireJudged(r, inBills)
		require.Contains(t, r.logged(), "own SQL writes a table that Waltz keeps")

		require.NoError(t, sqldb.Exec(t.Context(), s.address, "DELETE FROM bills WHERE number = 1"))
		require.ErrorContains(t, inBills.Verify(t.Context(), r.Service), "it differs from its SELECT")
	})
}

func TestReportsInDeploysAndVersions(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		if s.system != "sqlite" {
			testrun.Long(t)
		}
		s = s.quick()
		s.ReaderPrefix = "current_"
		before := judge("money", "SELECT sum(cents) AS n, count(*) AS bills FROM bills")
		old := s.start(shopWith(before)...)
		old.put(aBill(1, 10), aBill(2, 20))
		s.readersSee("SELECT bills FROM current_money", "2")

		edited := judge("money", "SELECT max(cents) AS n FROM bills")
		r := s.start(shopWith(edited)...)
		s.readersSee("SELECT * FROM current_money", "20")
		rows, err := before.Get(t.Context(), old.Service, "")
		require.NoError(t, err)
		require.EqualValues(t, 30, rows[0].N, "each program reads its own")
		require.NoError(t, r.stop())
		s.readersSee("SELECT bills FROM current_money", "2")

		next := s.version(2).fenced(1).start(shopWith(edited)...)
		s.readersSee("SELECT * FROM current_money", "20")
		next.put(aBill(3, 40))
		s.readersSee("SELECT * FROM current_money", "40")

		require.NoError(t, old.stop())
		survey, err := servicedb.Find(t.Context(), s.address)
		require.NoError(t, err)
		_, err = servicedb.Drop(t.Context(), s.address, &survey.Versions[0], servicedb.DropOptions{Force: true})
		require.NoError(t, err)
		require.Error(t, s.failureOf("SELECT * FROM "+survey.Versions[0].Steps[0].Name))
		s.readersSee("SELECT * FROM current_money", "40")
	})
}

func TestAReportOfLargeTablesIsFilledInTheBackground(t *testing.T) {
	testrun.Long(t)
	onAnySystem(t, 1, func(t *testing.T, s site) {
		s = s.quick()
		type visited struct{ From int64 }
		many := service.Apply("visited", func(w *service.Writes, v visited) {
			for id := range int64(200) {
				shopClients.Put(w, v.From+id, shopClient{Plan: "pro", Visits: id})
			}
		}, shopClients).AcceptUnlocked()
		for from := 0; from <= 10_000; from += 200 {
			s.raw(0, "visited", fmt.Sprintf(`{"From":%d}`, from))
		}
		s.after([]service.Event{many})
		visits := judge("visits", "SELECT plan, sum(visits) AS n FROM clients GROUP BY plan")
		r := s.start(many, onClientSet, visits.Event())
		r.put(clientSet{1, "free"})
		s.requireJudged(r, visits)
		require.Empty(t, r.Stats().Reports[0].Broken)
	})
}

func TestAUserWithoutDDLKeepsAndRepairsReports(t *testing.T) {
	testrun.Long(t)
	s := newSite(t, "postgresql", 1).quick()
	old := s.start(shopWith()...)
	changeShop(t, 1, 20, old)
	var writing sync.WaitGroup
	writing.Go(func() { changeShop(t, 2, 400, old) })
	err := service.Migrate(t.Context(), s.Options, shopWith(perPlan)...)
	writing.Wait()
	require.NoError(t, err)
	changeShop(t, 3, 20, old)
	require.NoError(t, old.CatchUp(t.Context()))
	require.NoError(t, old.stop())
	r := s.limited().start(shopWith(perPlan)...)
	changeShop(t, 4, 20, r)
	s.requireJudged(r, perPlan)
}

func TestAReportReadsTheClock(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 1, func(t *testing.T, s site) {
		recent := map[string]string{
			"sqlite": "unixepoch(paid_at) > unixepoch('now', '-30 days')", "postgresql": "paid_at > now() - interval '30 days'",
		}[s.system]
		if recent == "" {
			recent = "paid_at > now() - INTERVAL 30 DAY"
		}
		s = s.quick()
		month := judge("last_month", "SELECT count(*) AS n FROM bills WHERE "+recent)
		r := s.start(shopWith(month)...)
		for days := range int64(3) {
			b := aBill(days, 1)
			b.Bill.PaidAt = new(time.Now().AddDate(0, 0, -20*int(days)))
			r.put(b)
		}
		s.requireJudged(r, month)
		require.Equal(t, []string{"2"}, s.sql("SELECT n FROM last_month"))
	})
}

func TestAReportReadsFollowedTables(t *testing.T) {
	onEachSystem(t, 3, func(t *testing.T, s site) {
		if s.system != "postgresql" {
			testrun.Long(t)
		}
		type spent struct{ Cents int64 }
		spending := service.NewTable[int64, spent]("spending")
		follows := service.Follow("bill_set", func(w *service.Writes, b billSet) {
			spending.Upsert(w, b.Bill.Client, func(row *spent) { row.Cents += b.Bill.Cents })
		}, spending)
		report := judge("spenders", "SELECT id % 2 AS odd, sum(cents) AS n, max(cents) AS most FROM spending GROUP BY id % 2")
		follower := s.named("follower").start(follows, report.Event())
		changeShop(t, 1, 60, s.start(shopWith()...))
		s.requireJudged(follower, report)
		require.NotContains(t, follower.logged(), "is broken")
		require.ErrorContains(t, follower.do(func(d *service.Decision) error {
			_, err := report.Get(d.Context(), follower.Service, "")
			return err
		}), "which Follow changes without locks")
	})
}
