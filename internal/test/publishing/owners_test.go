package publishing

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// edition describes the views pub_main and pub_OTHER. Each has one row, with the number in all its columns.
type edition struct {
	number  int
	other   string
	columns []string // of pub_main; both views have the column n
}

var (
	first  = edition{1, "old", []string{"n", "x"}}
	second = edition{2, "new", []string{"n", "x"}}
)

// query returns the SELECT of pub_main. The table sales is empty.
func (e edition) query() string {
	var list []string
	for _, column := range e.columns {
		value := fmt.Sprint("count(*) + ", e.number)
		if name, cast, found := strings.Cut(column, "::"); found {
			value = "CAST(" + value + " AS " + cast + ")"
			column = name
		}
		list = append(list, value+" AS "+column)
	}
	return "SELECT " + strings.Join(list, ", ") + " FROM sales"
}

// owner is one of the ways in which Waltz publishes views.
type owner struct {
	name string
	// publish gives readers an edition, as the user in an address.
	publish func(s *site, ctx context.Context, address string, e edition) error
	// lastWrite is the event of an SQLite trigger for the statement that completes the owner's record.
	lastWrite string
	// temporary lists views that a crash can leave on MySQL. All releases must agree on these names.
	temporary string
}

const serviceName = "shop"

var reportState = viewstate.On(nil, sqldialect.SQLite).Reports(serviceName)

var (
	ofSink    = owner{"sink", (*site).promoteSink, "UPDATE OF shown ON waltz_sinks", "waltz_new_pub_main waltz_old_pub_main waltz_next waltz_shown_sales"}
	ofEdits   = owner{"edited sink", (*site).editSink, ofSink.lastWrite, ofSink.temporary}
	ofReports = owner{"reports", (*site).deployReports, "DELETE ON " + reportState.NamesTable, "waltz_report_new_0 waltz_report_old_0"}
	ofNames   = owner{"fixed names", (*site).showNames, "INSERT ON waltz_service_names WHEN NEW.pending = 0", "waltz_name_new_0 waltz_name_old_0"}

	owners = []owner{ofSink, ofReports, ofNames}
)

func (s *site) startSink(ctx context.Context, address string, version int, e edition) (*sinks.Sink, error) {
	sink, err := sinks.Parse("sales.yaml", fmt.Appendf(nil, `
sink: sales
version: %d
source: { record: { id: int64 } }
target: %q
views: [{ table: sales, key: { id: d.id }, add: { amount: d.id } }]
derived: [{ view: pub_main, sql: %q }, { view: pub_%s, sql: SELECT n FROM pub_main }]
`, version, address, e.query(), e.other), sinks.Options{})
	require.NoError(s, err)
	client, err := waltz.Dial(ctx, waltztest.Address, waltz.Options{Schemes: []waltz.Scheme{s.log.Scheme()}})
	require.NoError(s, err)
	defer client.Close()
	view, err := sink.Open(ctx, client, applier.Options{})
	if err != nil {
		return nil, err
	}
	return sink, view.Close()
}

func (s *site) editSink(ctx context.Context, address string, e edition) error {
	_, err := s.startSink(ctx, address, 1, e)
	return err
}

func (s *site) promoteSink(ctx context.Context, address string, e edition) error {
	sink, err := s.startSink(ctx, address, e.number, e)
	if err != nil || s.shownVersion() == e.number {
		return err
	}
	return sink.Promote(ctx)
}

// shownVersion returns the version that the status of the sink names as active.
func (s *site) shownVersion() int {
	all, err := sinks.VersionsIn(s.Context(), s.address, "sales")
	require.NoError(s, err)
	return all[slices.IndexFunc(all, func(v sinks.Version) bool { return v.Shown })].Version
}

func (s *site) serviceOptions(address string) service.Options {
	o := service.Options{Name: serviceName, Log: waltztest.Address, Schemes: []waltz.Scheme{s.log.Scheme()}, ReaderPrefix: "current_", Logger: s.logger}
	switch s.dialect {
	case sqldialect.SQLite:
		o.Database = sqlite.At(address)
	case sqldialect.PostgreSQL:
		o.Database = postgres.At(address)
	case sqldialect.MySQL:
		o.Database = mysql.At(address)
	}
	return o
}

func (s *site) deployReports(ctx context.Context, address string, e edition) error {
	type row struct{ N int64 }
	o := s.serviceOptions(address)
	sales := service.NewTable[int64, row]("sales")
	events := []service.Event{
		service.Apply("sold", func(w *service.Writes, r row) { sales.Put(w, r.N, r) }, sales),
		service.NewReport[row]("pub_main", reports.Select(e.query())).Event(),
		service.NewReport[row]("pub_"+e.other, reports.Select(e.query())).Event(),
	}
	if !s.serving {
		return service.Migrate(ctx, o, events...)
	}
	opened, err := service.Open(ctx, o, events...)
	if err != nil {
		return err
	}
	return opened.Close()
}

func (s *site) showNames(ctx context.Context, address string, e edition) error {
	return s.showSource(ctx, address, fixednames.Source{DB: s.versionOf(e), Version: e.number, Prefix: "pub_", Fenced: true})
}

func (s *site) showSource(ctx context.Context, address string, from fixednames.Source) error {
	return sqldb.With(address, func(db *sql.DB) error {
		_, err := fixednames.Names{DB: db, Dialect: s.dialect, Service: serviceName}.Show(ctx, from)
		if errors.Is(err, fixednames.ErrNotRenewed) { // a service only warns
			return nil
		}
		return err
	})
}

// versionOf returns the database of a service's version, with the tables of an edition.
func (s *site) versionOf(e edition) *sql.DB {
	if db := s.versions[fmt.Sprint(e)]; db != nil {
		return db
	}
	address := s.address
	suffix := fmt.Sprint("_v", e.number)
	switch {
	case e.number == 1:
	case s.dialect == sqldialect.SQLite:
		address = strings.TrimSuffix(address, ".db") + suffix + ".db"
	case s.dialect == sqldialect.PostgreSQL:
		s.exec("CREATE SCHEMA public" + suffix)
		address += "&search_path=public" + suffix
	default:
		address = servers.MariaDB(s).NewDatabase(s)
	}
	db := s.open(address)
	m, err := migrations.New(db, migrations.Dialect(s.dialect.ID()), migrations.Options{})
	require.NoError(s, err)
	_, err = m.Up(s.Context())
	require.NoError(s, err)
	require.NoError(s, sqldb.Exec(s.Context(), address, "CREATE TABLE IF NOT EXISTS sales (id INTEGER)", "DELETE FROM "+viewstate.StatementsTable))
	for i, table := range []string{"main", e.other} {
		create := "CREATE TABLE " + s.dialect.Quote(table) + " AS " + e.query()
		require.NoError(s, sqldb.Exec(s.Context(), address, "DROP TABLE IF EXISTS "+s.dialect.Quote(table), create))
		require.NoError(s, viewstate.On(sqltable.Standard(db), s.dialect).AddStatement(s.Context(), serviceName, i, create))
	}
	s.versions[fmt.Sprint(e)] = db
	return db
}
