package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/servicediff"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// twoBooths returns services that count sales in a shared table, under different names and types. The second is on SQLite.
func twoBooths(th theatre) (a, b *booth) {
	type narrow struct {
		Sales int32
		Price string `waltz:"type=decimal(4,1)"`
		Place struct{ X, Y int }
		Note  bool
	}
	type wide struct {
		Sales int64
		Price string `waltz:"type=decimal(9,3)"`
		Place struct{ Y, X int }
		Note  string
	}

	a = newBooth(th)
	seats := service.NewTable[string, narrow]("seats")
	a.events = []service.Event{service.Apply("sold", func(w *service.Writes, s seatSold) {
		seats.Upsert(w, s.Seat, func(r *narrow) { *r = narrow{Sales: r.Sales + 1, Price: "1.5"} })
	}, seats).AcceptUnlocked()}

	th.db = sqliteFile(th.T)
	b = newBooth(th)
	b.options.Name = "web"
	chairs := service.NewTable[string, wide]("chairs").LockName("seats")
	b.events = []service.Event{service.Apply("sold", func(w *service.Writes, s seatSold) {
		chairs.Upsert(w, s.Seat, func(r *wide) { *r = wide{Sales: r.Sales + 1, Price: "1.5"} })
	}, chairs).AcceptUnlocked()}

	a.sell("first")
	b.sell()
	return a, b
}

func (b *booth) compare(other *booth, code int, args ...string) string {
	b.Helper()
	return other.waltz(code, append([]string{"service", "compare", "--wait", "0", "--db", b.db}, args...)...)
}

func TestServiceCompareFindsTheRowsThatDiffer(t *testing.T) {
	t.Parallel()
	onEachTheatre(t, func(th theatre) {
		a, b := twoBooths(th)
		var rows []string
		for i := range 600 {
			rows = append(rows, fmt.Sprintf(`('%c%d', 1, '2.5', '{}', '0')`, []rune("bBé")[i%3], i))
		}
		values := " (id, sales, price, place, note) VALUES " + strings.Join(rows, ", ")
		require.NoError(th, sqldb.Exec(th.Context(), a.db, "INSERT INTO seats"+values))
		require.NoError(th, sqldb.Exec(th.Context(), b.db, "INSERT INTO chairs"+values))
		require.Equal(th, "seats (id, place, price, sales): 601 rows compared, 0 different, 0 unsettled\n"+
			"NOT CHECKED seats.note: its types can't be compared\n", a.compare(b, 0, "--skip", "seats.note"))
		require.Contains(th, a.compare(b, 1), "--skip seats.note")

		require.NoError(th, sqldb.Exec(th.Context(), b.db,
			"UPDATE chairs SET sales = 4711, price = '2.501' WHERE id = 'é98'", "UPDATE chairs SET id = 'B0' WHERE id = 'b0'"))
		out := a.compare(b, 1)
		require.Regexp(th, `3 different.*\n +row \("B0"\) is missing in booth\n +row \("b0"\) is missing in web\n +row \("é98"\) differs in price, sales\n`, out)
		require.NotContains(th, out, "4711")

		own := seatsBuild("web")
		own.Tables[0].OwnColumns = []string{"price"}
		publish(th.T, b.client, own)
		require.Regexp(th, `"é98"\) differs in sales\n`, a.compare(b, 1, "booth", "web", "--log", a.log))
	})
}

func TestServiceCompareJudgesOnlyAtOnePosition(t *testing.T) {
	t.Parallel()
	a, b := twoBooths(newTheatre(t, "sqlite"))

	a.write("sold", "import", seatB)
	a.sell()
	require.Contains(t, a.compare(b, 1, "--log", a.log), "did not reach one position", "an import has no locks")

	b.sell("second")
	require.Contains(t, a.compare(b, 1), "did not reach one position")
	require.Contains(t, a.compare(b, 1, "--log", a.log), "1 row compared, 0 different, 1 unsettled")

	// The service that is behind catches up while the comparison waits.
	o := servicediff.Options{Log: a.client, Wait: time.Minute, Limit: (&invocation{timeout: time.Minute}).withTimeout}
	o.Progress = func(line string) {
		if strings.HasPrefix(line, "waiting") {
			a.sell()
		}
	}
	for i, db := range []string{a.db, b.db} {
		survey, err := servicedb.Find(t.Context(), db)
		require.NoError(t, err)
		o.Versions[i] = survey.Versions[0]
	}
	report, err := servicediff.Run(t.Context(), o)
	require.NoError(t, err)
	require.Equal(t, 2, report.Tables[0].Rows)
	require.Zero(t, report.Tables[0].Different+report.Tables[0].Unsettled)

	for _, c := range [][2]string{
		{"stamp = stamp + 1", "different logs"},
		{"stamp = 0, log_id = 'other'", "different logs"},
		{`"partition" = 1`, "different partitions"},
		{"open_letters = 1", "dead letters"},
	} {
		require.NoError(t, sqldb.Exec(t.Context(), b.db, "UPDATE waltz_high_water_marks SET "+c[0]))
		require.Contains(t, a.compare(b, 1), c[1])
	}
}

func TestServiceCompareRecordsAndClearsADifference(t *testing.T) {
	t.Parallel()
	a, b := twoBooths(theatre{T: t, log: servers.PostgreSQL(t).NewDatabase(t), db: sqliteFile(t)})
	b.sell("second")
	a.sell()
	differences := func() []contract.Difference {
		catalog, err := contract.Load(t.Context(), a.client)
		require.NoError(t, err)
		return catalog.Differences()
	}
	require.NoError(t, sqldb.Exec(t.Context(), b.db, "UPDATE chairs SET sales = sales + 1"))

	require.Contains(t, a.compare(b, 2, "--record"), "give --log")
	a.compare(b, 1, "--log", a.log, "--record=false")
	require.Empty(t, differences())

	require.Contains(t, a.compare(b, 1, "--log", a.log), "is recorded")
	require.Len(t, differences(), 1)
	require.Equal(t, "seats.sales", differences()[0].Column)

	require.NoError(t, sqldb.Exec(t.Context(), b.db, "UPDATE chairs SET sales = sales - 1"))
	a.compare(b, 0, "--log", a.log, "--record", "--skip=seats.note")
	require.Empty(t, differences())
}
