package ivm_test

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// The table t, and the rows from which a view is filled.
const (
	columnsOfT = "id:int64 g:int32 n:int32? d:decimal(10,2)? f:float64? s:text(20)? born:date? at:timestamp? j:json? b:bytes?"
	firstRows  = `INSERT INTO t VALUES
		(1, 1, 2, 1.50, 0.25, 'a', '2024-02-29', '2024-02-29 23:59:58.123456', '{"a": 1, "l": [1,{"k": 2}]}', 'ab'),
		(2, 1, -3, -2.25, 0.5, ' Bé,a"', '2023-12-31', '2024-03-10 00:00:00', '{"a": "x", "l": ["[3]"]}', 'c'),
		(3, 2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)`
)

// changesOfT are the batches that follow the fill.
var changesOfT = []struct {
	ids []int64
	sql string
}{
	{[]int64{4, 5, 6}, `INSERT INTO t VALUES
		(4, 1, 5, 7.00, 0.75, '', '2999-01-01', '2024-03-01 12:30:00', '{"a": null, "l": []}', ''),
		(5, 3, 1, 1.50, 0.25, 'a', '2024-02-29', '2024-02-20 01:02:03', '{"a": 1, "l": [1]}', 'ab'),
		(6, 1, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)`},
	{[]int64{1}, `UPDATE t SET n = 4, d = NULL, s = 'c', j = '{"a": 2.5, "l": [true]}' WHERE id = 1`},
	{[]int64{2, 3, 5}, "DELETE FROM t WHERE id IN (2, 3, 5)"},
}

func tableT(t *testing.T) ivm.Table {
	table := ivm.Table{Name: "t", Label: "t", Key: []string{"id"}, Named: 1}
	for column := range strings.FieldsSeq(columnsOfT) {
		name, written, _ := strings.Cut(column, ":")
		typ, err := schema.Parse(written)
		require.NoError(t, err)
		table.Columns = append(table.Columns, ivm.Column{Name: name, Type: typ})
	}
	return table
}

// judge keeps views over the table t, and compares them with their SELECTs. It has no log and no SQL
// views, which makes it fast enough for thousands of expressions.
type judge struct {
	*testing.T
	db      *sql.DB
	dialect sqldialect.Dialect
	letter  string // of the database in functions_test.txt
	release string // the letter and the major version, only for MySQL
	table   ivm.Table
	views   int
}

func newJudge(t *testing.T, system string) *judge {
	j := &judge{T: t, letter: system[:1], table: tableT(t)}
	var address string
	switch system {
	case "sqlite":
		j.dialect, address = sqldialect.SQLite, "sqlite://"+t.TempDir()+"/view.db"
	case "postgresql":
		j.dialect, address = sqldialect.PostgreSQL, servers.PostgreSQL(t).NewDatabase(t)
	default:
		j.dialect, address = sqldialect.MySQL, servers.MariaDB(t).NewDatabase(t)
		if dbtest.IsMySQL() {
			j.letter = "y"
		}
	}
	var err error
	j.db, err = sqldb.Open(address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, j.db.Close()) })
	j.db.SetMaxOpenConns(1) // the statements of an index need one connection
	if j.letter == "y" {
		require.NoError(t, j.db.QueryRowContext(t.Context(), "SELECT concat('y', substring_index(version(), '.', 1))").Scan(&j.release))
	}

	var columns string
	for _, c := range j.table.Columns {
		columns += c.Name + " " + j.dialect.TypeOf(c.Type) + ", "
	}
	require.NoError(t, j.exec(upkeep.Store{Dialect: j.dialect}.Create("t", columns+"PRIMARY KEY (id)"), firstRows))
	return j
}

func (j *judge) exec(statements ...string) error {
	return sqltable.ExecAll(j.Context(), sqltable.Standard(j.db), statements...)
}

func (j *judge) prefix() string { return fmt.Sprint("waltz_", j.views) }

func (j *judge) compile(query string) (*ivm.Plan, []ivm.Problem) {
	j.views++
	all := "SELECT id, g, n, d, f, s, born, at, j, b FROM t"
	return ivm.Compile(&ivm.Catalog{
		Dialect: j.dialect, Prefix: j.prefix(), Eager: true, Tables: []ivm.Table{j.table},
		Views: []ivm.Definition{{Name: "t", SQL: all}, {Name: "v", SQL: query, Materialized: true}},
	})
}

var errRefused = errors.New("the compiler refuses the view")

// keep starts a view, and compares it after its fill and after each batch. It leaves t as it was.
func (j *judge) keep(query string) error {
	plan, problems := j.compile(query)
	if plan.View("v") == nil {
		return fmt.Errorf("%w: %v", errRefused, problems)
	}
	store := upkeep.Store{Dialect: j.dialect, Prefix: j.prefix()}
	store.Fault = func(err error) (driver.Fault, bool) { return sqldb.Fault(j.dialect, err) }
	if err := j.start(store, plan, query); err != nil {
		return fmt.Errorf("start: %w", err)
	}

	tx, err := j.db.BeginTx(j.Context(), nil)
	require.NoError(j, err)
	defer func() { require.NoError(j, tx.Rollback()) }()
	conn := sqltable.Standard(tx)
	require.NoError(j, store.PrepareReads(j.Context(), conn))
	for _, s := range plan.Steps {
		if s.Fill == "" {
			continue
		}
		if err := sqltable.ExecAll(j.Context(), conn, s.Fill); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	if err := j.compare(tx, plan, query); err != nil {
		return fmt.Errorf("after the fill: %w", err)
	}

	for _, change := range changesOfT {
		batch := upkeep.Batch{Store: store, Program: upkeep.NewProgram(plan), Conn: conn, Keys: j.keys(change.ids)}
		err := batch.Run(j.Context(), func() error { return sqltable.ExecAll(j.Context(), conn, change.sql) })
		if err == nil {
			err = j.compare(tx, plan, query)
		}
		if err != nil {
			return fmt.Errorf("after the %.6s: %w", change.sql, err)
		}
	}
	return nil
}

// start creates the tables of a plan, and checks their types.
func (j *judge) start(store upkeep.Store, plan *ivm.Plan, query string) error {
	if clock := plan.Clock(); clock != "" {
		for _, table := range store.Tables(plan) {
			require.NoError(j, j.exec(table.Create...))
		}
		require.NoError(j, store.SetClock(j.Context(), sqltable.Standard(j.db), clock, time.Now()))
	}

	var statements []string
	for _, s := range plan.Steps {
		statements = append(statements, s.Create...)
	}
	for _, index := range plan.Indexes {
		statements = append(statements, index.Create...)
	}
	if err := j.exec(statements...); err != nil {
		return err
	}
	filler := fill.Filler{Store: store, DB: j.db, Plan: plan}
	return filler.CheckTypes(j.Context(), map[string]string{"v": query})
}

func (j *judge) keys(ids []int64) *upkeep.Changes {
	rows := upkeep.Rows{Key: j.table.KeyTypes(), Has: func(key []schema.Value) bool { return slices.Contains(ids, key[0].Int) }}
	for _, id := range ids {
		rows.Changed = append(rows.Changed, upkeep.Row{Cells: []schema.Value{{Int: id}}})
	}
	changes := &upkeep.Changes{Dialect: j.dialect}
	changes.Add("t", rows)
	return changes
}

func (j *judge) compare(tx *sql.Tx, plan *ivm.Plan, query string) error {
	want, err := j.read(tx, query)
	if err != nil {
		return fmt.Errorf("the SELECT fails: %w", err)
	}
	got, err := j.read(tx, plan.View("v").Select)
	if err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("\nthe view has   %s\nthe SELECT has %s", got, want)
	}
	return err
}

// runs reports whether the database accepts a query.
func (j *judge) runs(query string) bool {
	_, err := j.read(j.db, query)
	return err == nil
}

var longFraction = regexp.MustCompile(`\d+\.\d{11,}`)

// read returns the sorted rows of a query. It rounds long fractions, whose last digits depend on the order of rows.
func (j *judge) read(db sqltable.Handle, query string) (all []string, _ error) {
	rows, err := db.QueryContext(j.Context(), query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}

	cells := make([]sql.NullString, len(columns))
	var to []any
	for i := range cells {
		to = append(to, &cells[i])
	}
	for rows.Next() {
		require.NoError(j, rows.Scan(to...))
		row := fmt.Sprint(cells)
		all = append(all, longFraction.ReplaceAllStringFunc(row, func(digits string) string {
			number, _ := strconv.ParseFloat(digits, 64) // the pattern has checked it
			return strconv.FormatFloat(number, 'g', 10, 64)
		}))
	}
	slices.Sort(all)
	return all, rows.Err()
}
