package sqltable_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// odd has values that a database might change, or take for the same.
var odd = map[string][]string{
	"int64":          {"0", "-1", "9223372036854775807", "9223372036854775806", "-9223372036854775808"},
	"int32":          {"0", "2147483647", "-2147483648"},
	"bool":           {"true", "false"},
	"text":           {"", " ", "a", "A", "a ", "á", "😀", "😁", "'", `"`, `\`, `\'`, "?", "$1", "NULL", "{a,b}", "1", "1.0", "a\n\r\x1a"},
	"text(3)":        {"", "😀😀😀", "a  ", "a"},
	"bytes":          {"", "00", "0000", "20", "ff", "275c", "61", "41"},
	"decimal(18,0)":  {"0", "999999999999999999", "999999999999999998", "-999999999999999999"},
	"decimal(38,10)": {"0", "-12.5", "0.0000000001", "9999999999999999999999999999.9999999999", "9999999999999999999999999999.9999999998"},
	"date":           {"0001-01-01", "1582-10-10", "1969-12-31", "9999-12-31"},
	"timestamp":      {"0001-01-01T00:00:00Z", "1969-12-31T23:59:59.999999Z", "2026-03-29T02:30:00Z", "9999-12-31T23:59:59.999999Z"},
	"uuid":           {"00000000-0000-0000-0000-000000000000", "FFFFFFFF-ffff-ffff-ffff-ffffffffffff", "123e4567-e89b-12d3-a456-426614174000"},
	"float64":        {"0", "5e-324", "1e308", "-1.7976931348623157e308", "0.30000000000000004", "0.3", "123456789012345680000", "1.2345678901234567e-5", "-1.2345678901234567e-15", "-2.2250738585072014e-308"},
	"json":           {`{"a": [1, "😀\\"]}`, "null", `""`},
}

type rows = [][]schema.Value

func TestRows(t *testing.T) {
	for _, d := range []sqldialect.Dialect{sqldialect.SQLite, sqldialect.PostgreSQL, sqldialect.MySQL} {
		t.Run(d.String(), func(t *testing.T) {
			db := open(t, d)
			kinds := slices.Sorted(maps.Keys(odd))
			var values []string
			for i, kind := range kinds {
				values = append(values, fmt.Sprintf("v%d %s?", i, kind))
			}
			for i, kind := range kinds {
				if kind != "json" {
					t.Run("key "+kind, func(t *testing.T) {
						play(t, db, db.create(t, fmt.Sprint("t", i), 1, append([]string{"key " + kind}, values...)))
					})
				}
			}
			key := []string{"a text", "b uuid", "c int64"}
			t.Run("composite key", func(t *testing.T) { play(t, db, db.create(t, "composite", 3, append(key, values...))) })
			t.Run("only a key, with an index", func(t *testing.T) { play(t, db, db.create(t, "keys", 3, key, []string{"b", "a"})) })
			if d != sqldialect.SQLite || !testrun.Short() { // it has a statement for each row anyway
				t.Run("many rows", func(t *testing.T) { bulk(t, db, "many", testrun.Size(5000, 100_000, 100_000), 1) })
				t.Run("large rows", func(t *testing.T) { bulk(t, db, "large", testrun.Size(9, 40, 40), 1<<20) })
			}
		})
	}
}

// play makes random changes to a table and to a map, and compares them.
func play(t *testing.T, db *database, table *sqltable.Table) {
	random := rand.New(rand.NewPCG(1, uint64(len(table.Name))))
	model, tried := map[string][]schema.Value{}, map[string][]schema.Value{}
	for round := range testrun.Size(8, 40, 400) {
		var some rows
		batch := map[string]bool{}
		for range 200 {
			row := draw(t, random, table)
			key := fmt.Sprintf("%#v", row[:table.Keys])
			_, exists := model[key]
			if batch[key] || round%4 == 0 && exists || round%4 == 1 && !exists || random.IntN(2*len(batch)+1) > len(tried) {
				continue
			}
			some, batch[key], tried[key], model[key] = append(some, row), true, row[:table.Keys], row
			if round%4 == 3 {
				some[len(some)-1] = tried[key]
				delete(model, key)
			}
		}
		write := []func(context.Context, sqltable.Conn, rows) error{table.Insert, table.Put, table.Put, table.Delete}[round%4] // the first Put only overwrites
		require.NoError(t, db.write(func(c sqltable.Conn) error { return write(t.Context(), c, some) }))
		require.NoError(t, write(t.Context(), nil, nil), "no rows need no statement")
		found := map[string][]schema.Value{}
		for _, row := range load(t, db, table, slices.Collect(maps.Values(tried))) {
			key := fmt.Sprintf("%#v", row[:table.Keys])
			require.NotContains(t, found, key)
			found[key] = row
		}
		require.Equal(t, model, found, "round %d", round)
		if db.dialect != sqldialect.SQLite && round%4 == 0 {
			require.Equal(t, model, loadInBatch(t, db, table, slices.Collect(maps.Values(tried))), "round %d, in a batch", round)
		}
	}
}

// loadInBatch reads rows by their keys, beside a query of another width and collation.
func loadInBatch(t *testing.T, db *database, table *sqltable.Table, keys rows) map[string][]schema.Value {
	found := map[string][]schema.Value{}
	var b sqltable.Batch
	var name string
	read := func() {
		require.NoError(t, sqltable.Each(t.Context(), &b, "SELECT name FROM waltz_high_water_marks", nil, []any{&name}, nil))
		require.NoError(t, table.Load(t.Context(), &b, keys, func(cells []schema.Value) error {
			found[fmt.Sprintf("%#v", cells[:table.Keys])] = slices.Clone(cells)
			return nil
		}))
	}
	read()
	require.Empty(t, found)
	require.NoError(t, b.Send(func(all []*sqltable.Query) error {
		return db.read(func(c sqltable.Conn) (err error) {
			if db.dialect == sqldialect.MySQL {
				return sqltable.SendUnion(t.Context(), c, all)
			}
			for _, q := range all {
				err = errors.Join(err, c.Query(t.Context(), q.SQL, q.Args, q.Read))
			}
			return err
		})
	}))
	read()
	require.Equal(t, "test", name)
	require.ErrorIs(t, b.Query(t.Context(), "SELECT 'other'", nil, nil), sqltable.ErrNotInBatch)
	return found
}

func draw(t *testing.T, random *rand.Rand, table *sqltable.Table) []schema.Value {
	row := make([]schema.Value, len(table.Columns))
	for i, c := range table.Columns {
		texts := odd[strings.TrimSuffix(c.Type.String(), "?")]
		var err error
		row[i], err = schema.ParseValue(texts[random.IntN(len(texts))], &c.Type)
		require.NoError(t, err)
		if c.Type.Null && random.IntN(5) == 0 {
			row[i] = schema.Null
		}
	}
	return row
}

func load(t *testing.T, db *database, table *sqltable.Table, keys rows) (found rows) {
	require.NoError(t, db.read(func(c sqltable.Conn) error {
		return table.Load(t.Context(), c, keys, func(cells []schema.Value) error {
			found = append(found, slices.Clone(cells))
			return nil
		})
	}))
	return found
}

// bulk writes more than fits into one statement.
func bulk(t *testing.T, db *database, name string, n, size int) {
	table := db.create(t, name, 1, []string{"id int64", "note text"})
	all, quotes := make(rows, n), strings.Repeat("'", size)
	for i := range all {
		all[i] = []schema.Value{{Int: int64(i)}, {Text: quotes}}
	}
	require.NoError(t, db.write(func(c sqltable.Conn) error { return table.Insert(t.Context(), c, all) }))
	require.Error(t, db.write(func(c sqltable.Conn) error { return table.Insert(t.Context(), c, all[:1]) }), "the row exists")
	found := load(t, db, table, all)
	slices.SortFunc(found, func(a, b []schema.Value) int { return int(a[0].Int - b[0].Int) })
	require.True(t, slices.EqualFunc(all, found, slices.Equal))
	require.NoError(t, db.write(func(c sqltable.Conn) error { return table.Delete(t.Context(), c, all[1:]) }))
	require.Len(t, load(t, db, table, all), 1)
}

func TestRefusals(t *testing.T) {
	columns := []string{"a text(800)", "ctid int64"}
	require.Empty(t, describe(t, sqldialect.SQLite, "t", 1, columns).Refusals())
	require.Regexp(t, "column ctid", describe(t, sqldialect.PostgreSQL, "t", 1, columns).Refusals())
	require.Regexp(t, "the key needs 3200 bytes", describe(t, sqldialect.MySQL, "t", 1, columns).Refusals())
	require.Regexp(t, "column b", describe(t, sqldialect.SQLite, "t", 1, columns, []string{"b"}).Refusals())
}
