package portable_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/portable"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// pool implements the queries of model.SQL.
type pool struct {
	model.SQL
	db *sql.DB
}

func (p pool) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	return p.db.QueryContext(ctx, query, args...)
}

// newSales returns a database with a table that Waltz keeps, and one of the application.
func newSales(t *testing.T) model.SQL {
	db, err := sqlite.OpenDB(filepath.Join(t.TempDir(), "app.db"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	_, err = db.ExecContext(t.Context(), `
		CREATE TABLE sales (id INTEGER PRIMARY KEY, total TEXT, points INTEGER, day TEXT);
		CREATE INDEX by_points ON sales (points);
		CREATE INDEX by_total ON sales (total);
		CREATE INDEX by_day ON sales (day);
		CREATE TABLE notes (n INTEGER, day TEXT);
		INSERT INTO sales VALUES (1, '9.50', 7, '2030-01-02'), (2, '20.25', 900000000000000001, '2030-01-03');
		INSERT INTO notes VALUES (7, '2030-01-02'), (70, '2030-01-03 00:00:00'), (700, '2030-01-03 12:00:00')`)
	require.NoError(t, err)
	return portable.New(sqldialect.SQLite, map[string][]sqltable.Column{"sales": {
		{Name: "id", Type: schema.Type{Kind: schema.Int64}},
		{Name: "total", Type: schema.Type{Kind: schema.Decimal, Digits: 12, Scale: 2}},
		{Name: "points", Type: schema.Type{Kind: schema.Decimal, Digits: 18}},
		{Name: "day", Type: schema.Type{Kind: schema.Date}},
	}}, nil).Over(pool{db: db})
}

// lastColumn returns the last column of each row.
func lastColumn(t *testing.T, db model.SQL, query string, columns int, args ...any) (all []string) {
	rows, err := db.Query(t.Context(), query, args...)
	require.NoError(t, err, query)
	var text string
	for rows.Next() {
		require.NoError(t, rows.Scan(slices.Repeat([]any{&text}, columns)...))
		all = append(all, text)
	}
	require.NoError(t, rows.Err(), query)
	require.NoError(t, rows.Close())
	return all
}

// SQLite gives these results without any translation.
func TestRightResultsOfSQLiteStay(t *testing.T) {
	db := newSales(t)
	for query, want := range map[string]string{
		`SELECT json_object('s', s) FROM (SELECT sum(total) AS s FROM sales)`:                           `{"s":29.75}`,
		`WITH t (s) AS (SELECT sum(total) FROM sales) SELECT json_array(max(s)) FROM (SELECT * FROM t)`: `[29.75]`,
		`SELECT json_array(coalesce(min(points), 0), min(total * 2 + 0.25)) FROM sales`:                 `[7,19.25]`,
		`SELECT (SELECT count(*) FROM notes WHERE n * 2 < s) FROM (SELECT sum(total) AS s FROM sales)`:  `1`,
		`SELECT json_array(t) FROM (SELECT total AS t FROM sales WHERE id = 1)`:                         `["9.50"]`,
		`SELECT count(*) FROM (SELECT sum(total) AS 'x' FROM sales GROUP BY id HAVING x > 10)`:          `1`,
		`SELECT count(*) FROM (SELECT sum(total) 'x' FROM sales GROUP BY id) WHERE x > 10`:              `1`,
	} {
		t.Run("", func(t *testing.T) {
			require.Equal(t, []string{want}, lastColumn(t, db, query, 1), query)
		})
	}
}

func TestComparisonsOnSQLiteUseIndexes(t *testing.T) {
	db := newSales(t)
	for _, c := range []struct {
		condition string
		args      []any
		ids       string
	}{
		{`points = ?`, []any{7}, "[1]"},
		{`? = points`, []any{"7.00"}, "[1]"},
		{`points IN (?, ?)`, []any{"900000000000000001.0", 7.5}, "[2]"},
		{`points = ?`, []any{"900000000000000001.1"}, "[]"},
		{`points > ?`, []any{"6.999999999999999999999"}, "[1 2]"},
		{`points <= ?`, []any{"6.999999999999999999999"}, "[]"},
		{`points >= ?`, []any{"900000000000000001.1"}, "[]"},
		{`? < points`, []any{"900000000000000000.9"}, "[2]"},
		{`points BETWEEN ? AND ?`, []any{"7.1", "1e30"}, "[2]"},
		{`points IN (SELECT n FROM notes)`, nil, "[1]"},
		{`points = (SELECT min(n) FROM notes)`, nil, "[1]"},
		{`day = (SELECT min(day) FROM notes)`, nil, "[1]"},
		{`day IN (SELECT day FROM notes WHERE n > 7)`, nil, "[2]"},
		{`day IN (SELECT day FROM notes WHERE n > 70)`, nil, "[]"},
		{`day >= datetime('2030-01-03')`, nil, "[2]"},
		{`day < datetime('2030-01-02 00:00:01')`, nil, "[1]"},
	} {
		t.Run("", func(t *testing.T) {
			query := `SELECT id FROM sales WHERE ` + c.condition
			require.Equal(t, c.ids, fmt.Sprint(lastColumn(t, db, query, 1, c.args...)), c)
			require.Contains(t, fmt.Sprint(lastColumn(t, db, `EXPLAIN QUERY PLAN `+query, 4, c.args...)), "SEARCH sales", c)
		})
	}
}

func TestGroupsOnSQLiteUseAnIndex(t *testing.T) {
	plan := lastColumn(t, newSales(t), `EXPLAIN QUERY PLAN SELECT total, count(*) FROM sales GROUP BY total`, 4)
	require.Equal(t, []string{"SCAN sales USING COVERING INDEX by_total"}, plan)
}

// number64 is a type of an application that scans what SQLite calculates.
type number64 float64

func (n *number64) Scan(value any) error {
	switch v := value.(type) {
	case int64:
		*n = number64(v)
	case float64:
		*n = number64(v)
	default:
		return fmt.Errorf("a %T is no number", value)
	}
	return nil
}

func TestScannersOfNumbersGetDecimals(t *testing.T) {
	var got [2]number64
	require.NoError(t, newSales(t).QueryRow(t.Context(), `SELECT sum(total), round(sum(total)) FROM sales`).Scan(&got[0], &got[1]))
	require.Equal(t, [2]number64{29.75, 30}, got)
}

func TestAnEmptyArgumentTurnsAFilterOff(t *testing.T) {
	db := newSales(t)
	const query = `SELECT count(*) FROM sales WHERE ($1 = '' OR total > $1) AND ($1 = '' OR points > $1)`
	require.Equal(t, []string{"2"}, lastColumn(t, db, query, 1, ""))
	require.Equal(t, []string{"1"}, lastColumn(t, db, query, 1, "10"))
	require.ErrorContains(t, db.QueryRow(t.Context(), `SELECT id FROM sales WHERE total > ?`, "").Scan(new(int)), "is not a number")
}

func TestCalculatedIntegersStayIntegers(t *testing.T) {
	got := make([]any, 4)
	const query = `SELECT sum(points), coalesce(min(points), 0), '7', sum(total) FROM sales`
	require.NoError(t, newSales(t).QueryRow(t.Context(), query).Scan(&got[0], &got[1], &got[2], &got[3]))
	require.Equal(t, []any{int64(900000000000000008), int64(7), "7", "29.75"}, got)
}
