package mysql

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// columnType is a kind of column, with values of several Go types that it takes.
type columnType struct {
	name   string
	values []any
	terms  []any // for Sum
}

var texts = []any{"sam", "Sam", "sam ", "säm", "Zoe", "straße", "strasse", "", "it's, \\", "😀", []byte("é"), 10, -1 << 40, 9.5, 1.0 / 3, 1e15}

var columnTypes = []columnType{
	{"bigint", []any{-1, math.MinInt64, 1<<53 + 1, 2.5, "7"}, []any{1, -7, 1 << 40}},
	{"bigint unsigned", []any{uint64(0), uint64(math.MaxUint64), uint64(1 << 63), 1<<53 + 1, 2.0}, []any{1, uint64(1 << 40)}},
	{"decimal(30,2)", []any{"1.005", "10", -9, 0.125, 1<<53 + 1, uint64(math.MaxUint64)}, []any{"0.004", "0.005", -3, 0.1}},
	{"double", []any{0.1, 1e300, 5e-324, 1.0 / 3, -2, "1.5"}, []any{0.1, 1e16, -1e16, 1}},
	{"float", []any{float32(0.1), 0.1, 1<<24 + 1, "1.5"}, []any{0.1, 1 << 24, -1 << 24}},
	{"varchar(20) COLLATE utf8mb4_unicode_ci", texts, nil},
	{"char(20) COLLATE utf8mb4_bin", texts, nil},
	{"varchar(20) CHARACTER SET latin1", []any{"é", "E", "z", []byte("a")}, nil},
	{"text", append([]any{strings.Repeat("long", 500)}, texts...), nil},
	{"binary(4)", []any{[]byte{1}, []byte{1, 0}, []byte{255}, "é"}, nil},
	{"blob", []any{[]byte{}, []byte{0}, []byte{255, '\''}, make([]byte, 2000), "é"}, nil},
	{"datetime", []any{at(1, 200), at(1, 600), at(2, 0), "2026-3-1", 20260302}, nil},
	{"timestamp(6)", []any{at(1, 200), at(1, 0), "2026-3-1"}, nil},
	{"date", []any{"2026-10-01", "2026-3-1", 20260302}, nil},
	{"time(1)", []any{"9:00:00", "100:00:00.26", "-1:00:00", 1200}, nil},
	{"year", []any{0, "0", 70, 2026}, nil},
	{"boolean", []any{true, false, "1"}, nil},
	{"bit(64)", []any{uint64(1), uint64(math.MaxUint64), []byte{2}}, nil},
	{"enum('z','a','1')", []any{"z", "A", "1", 1}, nil},
	{"json", []any{json.RawMessage(`{"b": 1, "a": "é"}`), json.RawMessage("null"), "[1.0]", "10", "9"}, nil},
}

// Each helper writes the same random rows twice: one by one, and in random batches. After
// each batch, both must have the same result.
func TestColumnsDoNotDependOnBatches(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	for i, c := range columnTypes {
		table := fmt.Sprintf("c%d", i)
		_, err := s.db.Exec(fmt.Sprintf("CREATE TABLE %s (twin int, id int, a %s NULL, b %[2]s NULL, same char(1) NOT NULL DEFAULT '', PRIMARY KEY (twin, id))", table, c.name))
		require.NoError(t, err)
		rng := rand.New(rand.NewPCG(seed, uint64(i)))
		pick := func(from ...any) any { return from[rng.IntN(len(from))] }
		value := func() any { return pick(append([]any{nil}, c.values...)...) }
		key, a, b := []string{"twin", "id"}, []string{"a"}, []string{"b"}
		rows := testrun.Size(6, 24, 200)
		passed := true
		run := func(name string, set func(*Tx) *Set, row func(n int) []any) {
			// After a failure, the twins would differ in all later runs.
			passed = passed && t.Run(c.name+"/"+name, func(t *testing.T) {
				for n := 0; n < rows; {
					var batch [][]any
					for end := min(rows, n+2+rng.IntN(10)); n < end; n++ {
						batch = append(batch, row(n))
					}
					require.NoError(t, s.writeTwins(t.Context(), set, batch), "%#v", batch)
					require.Equal(t, s.twin(t, table, 0), s.twin(t, table, 1), "%#v", batch)
				}
			})
		}
		// id has a few keys at a time, so that rows are both new and repeated.
		id := func(part, n int) int { return part*rows + n/4 + rng.IntN(3) }
		run("Insert", Insert{table, []string{"twin", "id", "a", "b"}}.For,
			func(n int) []any { return []any{n, value(), value()} })
		run("Update", Update{Table: table, Key: key, Put: a}.For,
			func(int) []any { return []any{rng.IntN(rows), value()} })
		// Only values of one type share a statement.
		for range testrun.Size(1, 3, 12) {
			kind := reflect.TypeOf(pick(c.values...))
			alike := append(slices.DeleteFunc(slices.Clone(c.values), func(v any) bool { return reflect.TypeOf(v) != kind }), nil)
			run("Update with "+kind.String(), Update{Table: table, Key: key, Put: a}.For,
				func(int) []any { return []any{rng.IntN(rows), pick(alike...)} })
		}
		run("Put and Keep", Upsert{Table: table, Key: key, Put: a, Keep: b}.For,
			func(n int) []any { return []any{id(1, n), value(), value()} })
		run("Least, Greatest and Same", Upsert{Table: table, Key: key, Least: a, Greatest: b, Same: []string{"same"}}.For,
			func(n int) []any { return []any{id(2, n), value(), value(), pick("x", "X")} })
		if c.terms != nil {
			run("Sum", Upsert{Table: table, Key: key, Sum: []string{"a", "b"}}.For,
				func(n int) []any { return []any{id(3, n), pick(c.terms...), pick(nil, 1, 2, 3)} })
		}
	}
}

// An Update needs more statements only if a column has several types. NULL has none.
func TestUpdateKeepsTypesApart(t *testing.T) {
	shape := Update{Table: "t", Key: []string{"id"}, Put: []string{"a", "b"}}.shape(mariaDB)
	values := []any{1, 1.0, "e", []byte("e")}
	for i, a := range values {
		for j, b := range values {
			set := newSet(shape, 1000, []any{1, "x", a}, []any{2, nil, nil}, []any{3, "y", b})
			require.Equal(t, i == j, len(queries(t, set)) == 1, "%T and %T", a, b)
		}
	}
}

// The first exception on the package's page: the server sees only the merged change.
func TestMergingHidesRefusedChanges(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("ALTER TABLE stock MODIFY n bigint unsigned NOT NULL")
	require.NoError(t, err)
	write := func(helper func(*Tx) *Set, rows ...[]any) error {
		return s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
			set := helper(tx)
			for _, r := range rows {
				set.Add(r...)
			}
			return set.Exec(ctx)
		})
	}
	for code, refused := range map[string][]any{
		"1406": {1, strings.Repeat("x", 51), 0, ""},
		"1048": {1, nil, 0, ""},
		"1264": {2, "", -1, ""},
	} {
		require.ErrorContains(t, write(stockUpsert.For, refused), code)
		require.NoError(t, write(stockUpsert.For, refused, []any{refused[0], "", 5, ""}))
	}
	require.NoError(t, write(stockUpdate.For, []any{1, "", -1}))

	// Sums that are too large to merge are not lost. The applier tries smaller batches.
	f, _ := s.d.Fault(write(stockUpdate.For, []any{1, "", math.MaxInt64}, []any{1, "", 1}))
	require.Equal(t, applier.ClassData, f.Class)
}

// writeTwins writes the rows one by one for twin 0, and together for twin 1.
func (s *sets) writeTwins(ctx context.Context, set func(*Tx) *Set, rows [][]any) error {
	return s.apply(ctx, func(ctx context.Context, tx *Tx) error {
		alone, together := set(tx), set(tx)
		for _, r := range rows {
			alone.Add(append([]any{0}, r...)...)
			if err := alone.Exec(ctx); err != nil {
				return fmt.Errorf("alone: %w", err)
			}
			together.Add(append([]any{1}, r...)...)
		}
		return together.Exec(ctx)
	})
}

// twin returns the rows of a twin as text.
func (s *sets) twin(t *testing.T, table string, twin int) (all []string) {
	rows, err := s.db.Query("SELECT id, a, b, same FROM "+table+" WHERE twin = ? ORDER BY id", twin)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var r [4]sql.NullString
		require.NoError(t, rows.Scan(&r[0], &r[1], &r[2], &r[3]))
		all = append(all, fmt.Sprint(r))
	}
	require.NoError(t, rows.Err())
	return all
}
