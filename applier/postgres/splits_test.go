package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// keys returns keys with one column, in the text form of the server.
func keys(values ...any) (all [][]any) {
	for _, v := range values {
		all = append(all, []any{v})
	}
	return all
}

// keyTypes are primary keys. Some of their values look different but are equal to the
// server.
var keyTypes = []appliertest.KeyType{
	{Columns: []string{"bigint"}, Values: keys("1", "2", "10", "-1", "9223372036854775807"), Changes: true},
	{Columns: []string{"text"}, Values: keys("sam", "Sam", "sam ", ""), Changes: true},
	{Columns: []string{"int", "text"}, Values: [][]any{{"1", "a"}, {"1", "A"}, {"2", "a"}}, Changes: true},
	{Columns: []string{"text COLLATE any_case"}, Values: keys("sam", "Sam", "säm", "sa"), Changes: true},
	{Columns: []string{"char(5)"}, Values: keys("a", "a ", "b", ""), Changes: true},
	{Columns: []string{"timestamptz(0)"}, Values: keys("2026-03-01 12:00:01.2Z", "2026-03-01 12:00:01.4Z", "2026-03-01 13:00:01+01", "2026-03-01 12:00:02Z"), Changes: true},
	{Columns: []string{"date"}, Values: keys("2026-03-01", "20260301", "2026-03-02"), Changes: true},
	{Columns: []string{"numeric"}, Values: keys("1.0", "1.00", "1", "2", "NaN"), Changes: true},
	{Columns: []string{"double precision"}, Values: keys("0", "-0", "1.5", "NaN", "Infinity"), Changes: true},
	{Columns: []string{"bytea"}, Values: keys(`\x00`, `\x0000`, `\x`, `\xff`, `\xFF`), Changes: true},
	{Columns: []string{"boolean"}, Values: keys("true", "t", "false"), Changes: true},
	{Columns: []string{"uuid"}, Values: keys("0195e7e0-0000-7000-8000-00000000000a", "0195E7E0-0000-7000-8000-00000000000A", "0195e7e0-0000-7000-8000-00000000000b"), Changes: true},
}

// line is a row for Arrays.
type line struct {
	K0, K1, Put string
	N           int64
	First       string
}

// grouped folds rows in SQL, as the comment of Fold shows.
const grouped = ` FROM (SELECT (array_agg(k0 ORDER BY i))[1] AS k0, (array_agg(k1 ORDER BY i))[1] AS k1,
	(array_agg(put ORDER BY i DESC))[1] AS put, sum(n) AS n, (array_agg(first ORDER BY i))[1] AS first
	FROM unnest($1::text[], $2::text[], $3::text[], $4::bigint[], $5::text[]) WITH ORDINALITY AS r (k0, k1, put, n, first, i)
	GROUP BY %s) AS u`

// writeRows writes with Arrays, and with Fold or GROUP BY.
func writeRows(ctx context.Context, tx *Tx, t appliertest.Table, o appliertest.Operation, rows []appliertest.Row) error {
	lines := make([]line, len(rows))
	for i, r := range rows {
		lines[i] = line{K0: fmt.Sprint(r.Key[0]), Put: r.Put, N: r.N, First: r.First}
		if len(r.Key) > 1 {
			lines[i].K1 = fmt.Sprint(r.Key[1])
		}
	}
	var key, cast, same, group []string
	for i, c := range t.Keys.Columns {
		kind, _, _ := strings.Cut(c, " COLLATE")
		key = append(key, fmt.Sprintf("k%d", i))
		cast = append(cast, fmt.Sprintf("u.k%d::%s", i, kind))
		same = append(same, fmt.Sprintf("t.k%d = u.k%d::%s", i, i, kind))
		group = append(group, fmt.Sprintf("r.k%d::%s", i, c))
	}
	from := " FROM unnest($1::text[], $2::text[], $3::text[], $4::bigint[], $5::text[]) AS u (k0, k1, put, n, first)"
	// Where both ways are right, take turns. A single row is never grouped.
	equalInGo := slices.Contains([]string{"bigint", "int", "text"}, t.Keys.Columns[0])
	if len(rows) > 1 && (rows[0].N%2 == 0 || (o == appliertest.Update && !equalInGo)) {
		from = fmt.Sprintf(grouped, strings.Join(group, ", "))
	} else {
		lines = Fold(lines, func(l *line) string { return l.K0 + "\x00" + l.K1 }, func(total, l *line) {
			total.Put = l.Put
			total.N += l.N
		})
	}
	query := map[appliertest.Operation]string{
		appliertest.Upsert: fmt.Sprintf("INSERT INTO %s AS t (%s, put, n, first) SELECT %s, u.put, u.n, u.first%s ON CONFLICT (%[2]s) DO UPDATE SET put = excluded.put, n = t.n + excluded.n",
			t.Name, strings.Join(key, ", "), strings.Join(cast, ", "), from),
		appliertest.Update: fmt.Sprintf("UPDATE %s AS t SET put = u.put, n = t.n + u.n%s WHERE %s", t.Name, from, strings.Join(same, " AND ")),
		appliertest.Delete: fmt.Sprintf("DELETE FROM %s AS t USING%s WHERE %s", t.Name, strings.TrimPrefix(from, " FROM"), strings.Join(same, " AND ")),
	}[o]
	return tx.Queue(ctx, query, Arrays(lines)...)
}

// orNil returns one of the values, or nil.
func orNil[T any](rng *rand.Rand, values ...T) *T {
	if i := rng.IntN(len(values) + 1); i < len(values) {
		return &values[i]
	}
	return nil
}

// Random batches with Fold and Arrays give the same table as a plain statement for each row.
func TestColumnsDoNotDependOnBatches(t *testing.T) {
	type row struct {
		ID            int
		Decimal, Text *string
		Float         *float64
		Time          *time.Time
		Bytes         *[]byte
		Bool          *bool
		JSON          *json.RawMessage
	}
	b := newBench(t, migrated(t))
	b.exec(`CREATE TABLE alone (id int PRIMARY KEY, d numeric(30,2), s text COLLATE "und-x-icu", f float8, t timestamptz(0), b bytea, ok bool, j jsonb)`)
	b.exec("CREATE TABLE together (LIKE alone INCLUDING ALL)")
	const put = " ON CONFLICT (id) DO UPDATE SET (id, d, s, f, t, b, ok, j) = ROW(excluded.*)"
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for range testrun.Size(10, 100, 1000) {
		rows := make([]row, 1+rng.IntN(20))
		for i := range rows {
			rows[i] = row{
				rng.IntN(10), orNil(rng, "1.005", "9007199254740993", "NaN"), orNil(rng, "", "NULL", `{"ä\,`),
				orNil(rng, 0.1, 5e-324, math.Inf(1)), orNil(rng, time.Unix(1, 4e8), time.Unix(1, 6e8)),
				orNil(rng, []byte{}, []byte{0, 255}), orNil(rng, true, false), orNil(rng, json.RawMessage("null"), json.RawMessage("[1.0]")),
			}
		}
		require.NoError(t, b.step(b.mark(), func(ctx context.Context, tx *Tx) error {
			for _, r := range rows {
				require.NoError(t, tx.Queue(ctx, "INSERT INTO alone VALUES ($1, $2, $3, $4, $5, $6, $7, $8)"+put, r.ID, r.Decimal, r.Text, r.Float, r.Time, r.Bytes, r.Bool, r.JSON))
			}
			return tx.Queue(ctx, "INSERT INTO together SELECT * FROM unnest($1::int[], $2::numeric[], $3::text[], $4::float8[], $5::timestamptz[], $6::bytea[], $7::bool[], $8::jsonb[])"+put,
				Arrays(Fold(rows, func(r *row) int { return r.ID }, func(total, r *row) { *total = *r }))...)
		}))
		require.Zero(t, b.count("SELECT count(*) FROM alone FULL JOIN together USING (id) WHERE alone::text IS DISTINCT FROM together::text"))
	}
}
