package sourcetypes_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

// ownTypes is what every source has.
const ownTypes = `CREATE EXTENSION citext;
CREATE TYPE level AS ENUM ('low', 'it''s \ medium', 'high');
CREATE DOMAIN price AS numeric(8,2);
CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE COLLATION numbered (provider = icu, locale = 'und-u-kn')`

// source is a connection that prints values as a capturer's does.
type source struct {
	*pgx.Conn
	t *testing.T
}

func connect(t *testing.T, address string) source {
	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close(context.Background())) })
	return source{conn, t}
}

func (s source) exec(statements string) {
	s.t.Helper()
	require.NoError(s.t, s.PgConn().Exec(s.t.Context(), statements).Close(), statements)
}

// cells returns the rows of a query as PostgreSQL's texts.
func (s source) cells(query string) [][][]byte {
	s.t.Helper()
	result := s.PgConn().ExecParams(s.t.Context(), query, nil, nil, nil, nil).Read()
	require.NoError(s.t, result.Err, query)
	return result.Rows
}

// lines returns the sorted rows of a query.
func (s source) lines(query string) (all []string) {
	s.t.Helper()
	for _, row := range s.cells("SELECT q::text FROM (" + query + ") AS q") {
		all = append(all, string(row[0]))
	}
	slices.Sort(all)
	return all
}

// table describes a table whose first column is its key.
func (s source) table(name string) *capture.Table {
	const query = `SELECT json_agg(json_build_object('number', attnum, 'name', attname, 'type', json_build_object(
		'schema', e.typnamespace::regnamespace, 'name', e.typname, 'sql', format_type(b.oid, m), 'modifier', m, 'array', e.oid <> b.oid,
		'labels', (SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = e.oid),
		'extension', (SELECT extname FROM pg_extension WHERE extname = e.typname),
		'collation', (SELECT json_build_object('schema', collnamespace::regnamespace, 'name', collname, 'version', collversion,
			'provider', CASE collprovider WHEN 'i' THEN 'icu' ELSE 'libc' END, 'nondeterministic', NOT collisdeterministic,
			'locale', coalesce(j->>'colllocale', j->>'colliculocale', collcollate)) FROM pg_collation c, to_jsonb(c) j WHERE oid = attcollation AND oid <> 100)
		)) ORDER BY attnum)
	FROM pg_attribute JOIN pg_type d ON d.oid = atttypid JOIN pg_type b ON b.oid = coalesce(nullif(d.typbasetype, 0), d.oid)
	JOIN pg_type e ON e.oid = CASE b.typcategory WHEN 'A' THEN b.typelem ELSE b.oid END, greatest(atttypmod, d.typtypmod) AS m
	WHERE attrelid = $1::text::regclass AND attnum > 0`
	var text []byte
	require.NoError(s.t, s.QueryRow(s.t.Context(), query, name).Scan(&text))
	table := &capture.Table{TableName: capture.TableName{Schema: "public", Name: name}, Key: []int{1}}
	require.NoError(s.t, json.Unmarshal(text, &table.Columns))
	return table
}

// mirror is a table of the source, with the rows that the target has got.
type mirror struct {
	*rules.Mirror
	columns []sourcetypes.Column
	rows    map[string][][]byte // by key
}

func newMirror(t *testing.T, d sqldialect.Dialect, table *capture.Table) *mirror {
	m := new(mirror)
	var columns []rules.Column
	for i := range table.Columns {
		c, err := sourcetypes.Target{Dialect: d, Sink: "reports"}.Column(table, &table.Columns[i])
		require.NoError(t, err)
		m.columns = append(m.columns, c)
		columns = append(columns, rules.Column{Name: table.Columns[i].Name, Type: c.Type})
	}
	m.Mirror = rules.NewMirror(table.Name, columns, 1)
	return m
}

func (m *mirror) parse(t *testing.T, row ...[]byte) (cells []rules.Value) {
	for i, text := range row {
		v, err := m.columns[i].Parse(text)
		require.NoError(t, err)
		cells = append(cells, v)
	}
	return cells
}

// changes returns what has happened to the table since the last call.
func (m *mirror) changes(s source) (all []rules.Change) {
	now := map[string][][]byte{}
	for _, row := range s.cells("SELECT * FROM " + m.View.Table) {
		now[string(row[0])] = row
	}
	for key, row := range m.rows {
		if now[key] == nil {
			all = append(all, m.Delete(m.parse(s.t, row[0])))
		}
	}
	same := func(a, b []byte) bool { return string(a) == string(b) && (a == nil) == (b == nil) }
	for key, row := range now {
		if !slices.EqualFunc(row, m.rows[key], same) {
			all = append(all, m.Put(m.parse(s.t, row...)))
		}
	}
	m.rows = now
	return all
}

// target has mirrors and materialized views.
type target struct {
	db       *sql.DB
	registry *registry.Registry
	layout   tables.Layout
	apply    func([]rules.Change) error
}

func openDB(t *testing.T, address string) *sql.DB {
	db, err := sqldb.Open(address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func newTarget(t *testing.T, d sqldialect.Dialect, address string, views []rules.Derived, mirrors ...*mirror) *target {
	sink := &rules.Sink{Name: "reports", Version: 1, Derived: views}
	for _, m := range mirrors {
		sink.Views = append(sink.Views, m.View)
	}
	l := tables.Layout{Sink: sink, Dialect: d, Partitions: 1, Plans: new(tables.Plans), Keeper: new(upkeep.Keeper)}
	out := &target{db: openDB(t, address), layout: l}
	var err error
	out.registry, err = registry.Open(out.db, d, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	require.NoError(t, viewhost.New(out.registry, l).Installer().Install(t.Context(), func(context.Context) ([]int64, error) { return []int64{-1}, nil }))
	switch d {
	case sqldialect.PostgreSQL:
		out.apply = applying(t, address, postgres.OpenLog, l.InPostgreSQL)
	case sqldialect.MySQL:
		out.apply = applying(t, address, mysql.OpenLog, l.InMySQL)
	default:
		out.apply = applying(t, address, sqlite.OpenLog, l.InSQLite)
	}
	require.NoError(t, viewhost.New(out.registry, l).Refresh(t.Context(), viewhost.Options{}))
	return out
}

// applying returns a function that writes changes in a transaction of an applier.
func applying[Tx, S any](t *testing.T, address string,
	open func(context.Context, applier.Log, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error),
	in func(Tx, int32) tables.Batch,
) func([]rules.Change) error {
	ctx := t.Context()
	a, err := open(ctx, memlog.New("log", 1), address, applier.Options{Name: "reports", Version: 1, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, a.Close()) })
	marks, err := a.Database().Load(ctx, driver.Identity{Name: "reports", Version: 1, LogID: "log"}, 1, nil)
	require.NoError(t, err)
	mark := waltz.None
	return func(changes []rules.Change) error {
		mark++
		return a.Database().Apply(ctx, &driver.Step[Tx]{
			Ref: marks[0].Ref, Old: mark - 1, New: mark, Transactions: 1,
			Work: func(ctx context.Context, tx Tx) error { return in(tx, 0).Apply(ctx, changes) },
		})
	}
}

// inSchemas returns the address of a database with a search path.
func inSchemas(address string, schemas ...string) string {
	return address + "&search_path=" + strings.Join(schemas, ",")
}
