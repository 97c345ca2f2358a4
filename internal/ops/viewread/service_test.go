package viewread_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type sale struct {
	ID    int64 `waltz:"key"`
	Item  string
	Price string `waltz:"type=decimal(10,2)"`
	Paid  bool
	Tags  []string
	At    time.Time
}

type bestSeller struct {
	Item string
	Sold int64
}

// runShop runs a version of a service until stop is called, or the test ends.
func runShop(t *testing.T, log *waltztest.Log, system, db string, version int) (s *service.Service, stop func()) {
	sales := service.NewTable[int64, sale]("sales").Index("price")
	sold := service.Apply("sold", func(w *service.Writes, s sale) { sales.Insert(w, s.ID, s) }, sales)
	best := service.NewReport[bestSeller]("best_sellers", reports.Select(`SELECT item, count(*) AS sold FROM sales GROUP BY item ORDER BY sold DESC`))
	newest := service.NewReport[struct{ Item string }]("newest", reports.Select(`SELECT upper(item) AS item FROM sales ORDER BY id DESC LIMIT 3`))
	totals := service.NewReport[struct{ Paid bool }]("totals", reports.Select(`SELECT paid, sum(price) AS total, max(at) AS latest FROM sales GROUP BY paid`))
	at := map[string]func(string) service.Database{"sqlite": sqlite.At, "postgresql": postgres.At, "mariadb": mysql.At}[system]
	s, err := service.Open(t.Context(), service.Options{
		Name: "shop", Version: version, Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()}, Database: at(db), Logger: slog.New(slog.DiscardHandler),
	}, sold, best.Event(), newest.Event(), totals.Event())
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return s, stop
}

func TestService(t *testing.T) {
	on(t, dbtest.Systems(), func(t *testing.T, system, db string) {
		log := waltztest.New(t, 1)
		client := log.Client()
		r := openReader(t, viewread.OfService("shop", db), viewread.Options{Log: applier.FromClient(client)})
		_, err := r.Views(t.Context())
		require.ErrorIs(t, err, viewread.ErrNoVersion)
		s, stop := runShop(t, log, system, db, 1)
		sell := func(id int64, item string) []viewread.Position {
			_, err := s.Decide(t.Context(), "", func(d *service.Decision) error {
				return d.Put(sale{id, item, fmt.Sprint(12-id, ".50"), true, []string{"new"}, time.Unix(0, 0)})
			})
			require.NoError(t, err)
			end, err := client.HighWaterMark(t.Context(), 0)
			require.NoError(t, err)
			return []viewread.Position{{ID: end}}
		}
		var end []viewread.Position
		for id, item := range strings.Fields("b c a c b c") {
			end = sell(int64(id), item)
		}

		best := viewread.Query{View: "best_sellers", After: end, Limit: 1, Decision: true}
		require.Equal(t, []string{`{"item":"c","sold":3}`, `{"item":"b","sold":2}`, `{"item":"a","sold":1}`}, readAll(t, r, best))
		require.Equal(t, []string{`{"item":"C"}`, `{"item":"B"}`, `{"item":"C"}`}, readAll(t, r, viewread.Query{View: "newest", Limit: 1}))
		cheapest := read(t, r, viewread.Query{View: "sales", Order: []viewread.Sort{{Column: "price"}}, Where: where("paid", "true"), Limit: 1})
		require.JSONEq(t, `{"id":5,"item":"c","price":"7.50","paid":true,"tags":["new"],"at":"1970-01-01T00:00:00.000000Z"}`, string(cheapest.Rows[0]))
		totals := viewread.Query{View: "totals", Where: where("latest", "1970-01-01T00:00:00Z"), Order: []viewread.Sort{{Column: "total"}}}
		require.Equal(t, []string{`{"paid":true,"total":"60.00","latest":"1970-01-01T00:00:00.000000Z"}`}, readAll(t, r, totals))
		views, err := r.Views(t.Context())
		require.NoError(t, err)
		require.Len(t, views, 4)
		for _, v := range views {
			require.Equal(t, v.Name == "sales", v.Private)
		}

		stop()
		recordWrong := func(before, after string) {
			require.NoError(t, sqldb.Exec(t.Context(), db, fmt.Sprintf("UPDATE waltz_service_records SET record = replace(record, '%s', '%s')", before, after)))
		}
		recordWrong(`"tables":`, `"wrong":["sales"],"tables":`)
		fresh := openReader(t, viewread.OfService("shop", db), viewread.Options{Log: applier.FromClient(client)})
		_, err = fresh.Read(t.Context(), best)
		require.ErrorIs(t, err, viewread.ErrWrongRows)
		recordWrong(`"wrong":["sales"],`, "")
		require.Len(t, read(t, fresh, best).Rows, 1)

		// An instance without reports moves only the marks of the tables.
		require.NoError(t, sqldb.Exec(t.Context(), db, "UPDATE waltz_high_water_marks SET applied = applied + 1"))
		_, err = r.Read(t.Context(), viewread.Query{View: "best_sellers"})
		require.ErrorIs(t, err, viewread.ErrBroken)
		require.Equal(t, viewread.Complete, read(t, r, viewread.Query{View: "sales"}).State)

		s, _ = runShop(t, log, system, db, 2)
		best.After = sell(6, "c")
		page := read(t, r, best)
		require.Equal(t, 2, page.Version)
		require.Equal(t, []string{`{"item":"c","sold":4}`}, texts(page.Rows))
	})
}
