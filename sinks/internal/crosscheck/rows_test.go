package crosscheck

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
)

func TestValuesOfTwoDatabases(t *testing.T) {
	long := strings.Repeat("ä", 300)
	for _, c := range []struct {
		typ, source string
		same, other any
	}{
		{"NUMERIC", "100.00", int64(100), int64(1)},
		{"NUMERIC", "1.230", []byte("1.230000000"), 1.2300001},
		{"INT8", "9007199254740993", int64(9007199254740993), float64(9007199254740993)},
		{"FLOAT4", "0.1", float64(float32(0.1)), 0.1},
		{"FLOAT8", "1e+100", 1e100, 1.0000000000000002e100},
		{"BOOL", "t", int64(1), int64(2)},
		{"DATE", "1999-12-31", time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC), "1999-12-31 00:00:01"},
		{"TIMESTAMPTZ", "2026-03-01 10:00:00.5+05:30", "2026-03-01T04:30:00.500000Z", "2026-03-01 10:00:00.5"},
		{"BYTEA", `\x00ff`, []byte{0, 255}, `\x00ff`},
		{"BPCHAR", "ab  ", "ab", " ab"},
		{"JSONB", `{"a": 1.50, "b": [1, 2]}`, `{"b":[1,2],"a":1.5}`, `{"a":1.5,"b":[2,1]}`},
		{"TEXT", "", "", nil},
		{"TEXT", long + "a", long + "a", long + "b"},
	} {
		column := column{kind: kinds[c.typ]}
		want := column.cell(c.source, true)
		assert.Equal(t, want, column.cell(c.same, false), c.source)
		assert.NotEqual(t, want, column.cell(c.other, false), c.source)
	}
}

func TestRowsAreCounted(t *testing.T) {
	db, err := sqldb.Open("sqlite://" + t.TempDir() + "/rows.db")
	require.NoError(t, err)
	defer db.Close()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, tx.Rollback()) }()
	c := (&Session{o: Options{Progress: func(string) {}, BytesMax: 100}}).newComparison("rows")
	c.columns = []column{{name: "x", kind: asDouble, precision: verify.Float}, {name: "k"}}
	const source = "(1.5, 'a'), (1.5, 'a'), (-2, 'b'), (NULL, '')"
	for target, want := range map[string]string{
		"(NULL, ''), (1.5, 'a'), (-2, 'b'), (1.5, 'a')":   "",
		"(1.5, 'a'), (-2, 'b'), (NULL, '')":               "-1 [{1.5 true} {a true}]; ",
		"(1.5, 'a'), (1.5, 'a'), (-3, 'b'), (NULL, '')":   "1 [{-3 true} {b true}]; -1 [{-2 true} {b true}]; ",
		"(1.5, 'a'), (1.5, 'a'), (NULL, 'b'), (NULL, '')": "1 [{ false} {b true}]; -1 [{-2 true} {b true}]; ",
		"(1.5, 'a'), (1.5, 'a'), (-2, 'b'), (NULL, NULL)": "1 [{ false} { false}]; -1 [{ false} { true}]; ",
	} {
		first := side{tx, sqldialect.SQLite, "VALUES " + source, "source"}
		second := side{tx, sqldialect.SQLite, "VALUES " + target, "target"}
		same, _, err := c.Same(t.Context(), c.rows(t.Context(), second), c.rows(t.Context(), first))
		require.NoError(t, err)
		assert.Equal(t, want == "", same, target)
		got := ""
		err = c.unequal(t.Context(), first, second, func(times int, cells []sql.NullString) {
			got += fmt.Sprintf("%d %v; ", times, cells)
		})
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
}
