package viewread_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

const shop = `
sink: shop
source:
  record: { id: int64, shop: text, price: "decimal(24,2)?", qty: "int32?", weight: "float64?", at: timestamp, paid: bool }
views:
  - table: sale
    key: { id: d.id }
    set: { shop: d.shop, price: d.price, qty: d.qty, weight: d.weight, at: d.at, paid: d.paid }
    indexes: [{ columns: [price] }, { columns: [shop, qty] }, { columns: [weight] }, { columns: [paid, at] }]
  - table: per_shop
    key: { shop: d.shop }
    count: sales
derived:
  - view: best
    materialized: true
    sql: SELECT shop, qty, count(*) AS n FROM sale GROUP BY shop, qty ORDER BY n DESC
    indexes: [{ columns: [qty] }]
  - view: latest
    materialized: true
    sql: SELECT shop, qty FROM sale ORDER BY id DESC LIMIT 15
  - view: copies
    materialized: true
    sql: SELECT shop, paid FROM sale
  - view: thirds
    sql: SELECT shop COLLATION AS shop, qty / 3.0 AS third, weight FROM sale
  - view: ranked
    sql: SELECT s.shop, sum(s.qty) AS total FROM sale s GROUP BY s.shop ORDER BY sum(s.qty) DESC
`

// Few values, so that rows tie in every column. They differ in case, in trailing spaces, and past the digits of a float.
var (
	shops   = []string{"a", "A", "a ", "b", "", "ü", "o'?\\"}
	prices  = []string{"null", `"9.50"`, `"10.00"`, `"-9.50"`, `"-10.25"`, `"-10.50"`, `"0.00"`, `"1234567890123456789.01"`, `"1234567890123456789.02"`}
	numbers = []string{"null", "null", "1", "2", "-1", "10"}
	weights = []string{"null", "0.1", "0.30000000000000004", "0.3", "1", "-2.5e-7", "1e21"}
)

func pick[T any](rng *rand.Rand, all []T) T { return all[rng.IntN(len(all))] }

// compareValues compares two values of a row's JSON. Strings that are numbers are decimals.
func compareValues(a, b json.RawMessage, nullsLast bool) int {
	if aNull, bNull := string(a) == "null", string(b) == "null"; aNull || bNull {
		return map[[2]bool]int{{true, false}: -1, {false, true}: 1}[[2]bool{aNull, bNull}] * map[bool]int{false: 1, true: -1}[nullsLast]
	}
	x, isX := new(big.Rat).SetString(filterText(a))
	y, isY := new(big.Rat).SetString(filterText(b))
	if isX && isY {
		return x.Cmp(y)
	}
	return cmp.Compare(filterText(a), filterText(b))
}

func filterText(v json.RawMessage) string {
	text := string(v)
	_ = json.Unmarshal(v, &text) // only a string changes it
	return text
}

func cells(t *testing.T, row string) (all map[string]json.RawMessage) {
	require.NoError(t, json.Unmarshal([]byte(row), &all))
	return all
}

func TestPagesHaveEachRowOnceAndInOrder(t *testing.T) {
	onEach(t, func(t *testing.T, system, db string) {
		f := newFixture(t, db, 2)
		collation := "COLLATE NOCASE"
		switch system {
		case "postgresql":
			collation = "COLLATE folded"
			f.exec(`CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level1', deterministic = false)`)
		case "mariadb":
			collation = "COLLATE utf8mb4_general_ci"
		}
		rng := rand.New(rand.NewPCG(38, 1))
		const sales = 40
		for id := range sales {
			name, _ := json.Marshal(pick(rng, shops))
			f.add(waltz.Partition(id%2), `{"id":%d,"shop":%s,"price":%s,"qty":%s,"weight":%s,"at":"2026-03-01T10:00:00.00000%dZ","paid":%t}`,
				1<<53-20+id, name, pick(rng, prices), pick(rng, numbers), pick(rng, weights), rng.IntN(3), rng.IntN(2) == 0)
		}
		s := f.parse(strings.Replace(shop, "COLLATION", collation, 1))
		f.run(s)
		r := f.reader(s)
		_, err := r.Wait(t.Context(), f.end()...)
		require.NoError(t, err)
		views, err := r.Views(t.Context())
		require.NoError(t, err)
		require.Len(t, views, 7)
		pool, err := sqldb.Open(db)
		require.NoError(t, err)
		defer pool.Close()

		own := map[string][]viewread.Sort{
			"sale": {{Column: "id"}}, "per_shop": {{Column: "shop"}}, "best": {{Column: "n", Descending: true}}, "ranked": {{Column: "total", Descending: true}},
		}
		for _, v := range views {
			require.NotEmpty(t, v.Columns, v.Name)
			whole := readAll(t, r, viewread.Query{View: v.Name})
			var count int
			require.NoError(t, pool.QueryRowContext(t.Context(), "SELECT count(*) FROM "+v.Name).Scan(&count))
			require.Len(t, whole, count, v.Name)
			require.Equal(t, whole, readAll(t, r, viewread.Query{View: v.Name, Limit: 3}), v.Name)
			folded := func(column string) bool { return v.Name == "thirds" && column == "shop" }

			for round := range testrun.Size(6, 12, 400) {
				q := viewread.Query{View: v.Name, Limit: 1 + rng.IntN(9)}
				if len(v.Orders) > 0 && round > 0 {
					index := v.Orders[round%len(v.Orders)]
					for _, column := range index[:1+rng.IntN(len(index))] {
						q.Order = append(q.Order, viewread.Sort{Column: column, Descending: rng.IntN(2) == 0})
					}
				}
				if round%2 == 1 { // a small view needs no index
					q.Order = []viewread.Sort{{Column: pick(rng, v.Columns).Name, Descending: rng.IntN(2) == 0}}
				}
				want := slices.Clone(whole)
				if column := pick(rng, v.Columns).Name; rng.IntN(3) == 0 && !folded(column) {
					value := cells(t, pick(rng, whole))[column]
					q.Where = []viewread.Filter{{Column: column, Value: filterText(value), Null: string(value) == "null"}}
					want = slices.DeleteFunc(want, func(row string) bool { return string(cells(t, row)[column]) != string(value) })
				}
				got := readAll(t, r, q)
				require.ElementsMatch(t, want, got, "%+v", q)
				order := q.Order
				if order == nil {
					order = own[v.Name]
				}
				sorted := slices.IsSortedFunc(got, func(a, b string) int {
					for _, by := range order {
						if folded(by.Column) { // only the database knows this order
							break
						}
						if c := compareValues(cells(t, a)[by.Column], cells(t, b)[by.Column], system == "postgresql"); c != 0 {
							return map[bool]int{false: c, true: -c}[by.Descending]
						}
					}
					return 0
				})
				require.True(t, sorted, "%+v\n%s", q, strings.Join(got, "\n"))
			}
		}

		var latest []string // it is sorted by what it does not show
		for _, row := range slices.Backward(readAll(t, r, viewread.Query{View: "sale"})[sales-15:]) {
			latest = append(latest, fmt.Sprintf(`{"shop":%s,"qty":%s}`, cells(t, row)["shop"], cells(t, row)["qty"]))
		}
		require.Equal(t, latest, readAll(t, r, viewread.Query{View: "latest", Limit: 4}))
	})
}

const typed = `
sink: typed
source:
  record: { id: int64, text: text, bytes: bytes, day: date, at: timestamp, uuid: uuid, doc: json, price: "decimal(12,2)", yes: bool, x: float64 }
views:
  - table: thing
    key: { id: d.id }
    set: { text: d.text, bytes: d.bytes, day: d.day, at: d.at, uuid: d.uuid, doc: d.doc, price: d.price, yes: d.yes, x: d.x }
derived:
  - view: texts
    sql: SELECT t.text, t.id FROM thing t
  - view: by_length
    sql: SELECT t.id FROM thing t ORDER BY length(t.text) DESC, t.id -- longest first
`

func TestValuesFiltersAndLimits(t *testing.T) {
	onFirst(t, func(t *testing.T, _, db string) {
		f := newFixture(t, db, 1)
		const rest = `"bytes":"/wAB","day":"2026-03-01","at":"2026-03-01T10:00:00.250000Z","uuid":"0a1b2c3d-0000-4000-8000-00000000000f","doc":{"n":[1]},"price":"12.50","yes":true,"x":0.1`
		long := strings.Repeat("x", 20_000)
		f.add(0, `{"id":9007199254740993,"text":"' OR 1=1 --",%s}`, rest)
		f.add(0, `{"id":1,"text":"%sb",%s}`, long, rest)
		f.add(0, `{"id":2,"text":"%saa",%s}`, long, rest)
		s := f.parse(typed)
		f.run(s)
		r := f.reader(s)

		want := []string{`{"id":"9007199254740993","text":"' OR 1=1 --",` + rest + `}`}
		q := viewread.Query{View: "thing", After: f.end()}
		for column, value := range map[string]string{
			"id": "9007199254740993", "text": "' OR 1=1 --", "bytes": "/wAB", "day": "2026-03-01", "at": "2026-03-01T12:00:00.25+02:00",
			"uuid": "0A1B2C3D-0000-4000-8000-00000000000F", "price": "012.5", "yes": "true", "x": "0.1",
		} {
			q.Where = append(q.Where, where(column, value)...)
		}
		require.Equal(t, want, readAll(t, r, q))
		for column, value := range map[string]string{"id": "9007199254740992", "price": "12.501", "x": "NaN", "yes": "false"} {
			require.Empty(t, readAll(t, r, viewread.Query{View: "thing", Where: where(column, value)}), column)
		}
		require.Empty(t, readAll(t, r, viewread.Query{View: "thing", Where: where("id", "99999999999999999999")}))

		refused := func(r *viewread.Reader, kind error, q viewread.Query) {
			t.Helper()
			_, err := r.Read(t.Context(), q)
			require.ErrorIs(t, err, kind, "%.200v", q)
		}
		for column, value := range map[string]string{"id": "1.5", "text": "\x00", "day": "today", "price": "1e3", "doc": "{}", "id; --": "1", "": ""} {
			refused(r, viewread.ErrQuery, viewread.Query{View: "thing", Where: where(column, value)})
		}
		refused(r, viewread.ErrQuery, viewread.Query{View: "thing", Limit: viewread.LimitMax + 1})
		refused(r, viewread.ErrQuery, viewread.Query{View: "thing", After: []viewread.Position{{Partition: 1}}})
		for _, name := range []string{"waltz_sinks", "thing__v1", "waltz_progress_typed"} {
			refused(r, viewread.ErrNoView, viewread.Query{View: name})
		}
		cursor := read(t, r, viewread.Query{View: "thing", Limit: 1}).Cursor
		refused(r, viewread.ErrCursor, viewread.Query{View: "thing", Cursor: cursor[:len(cursor)-2]})
		refused(r, viewread.ErrCursor, viewread.Query{View: "thing", Cursor: cursor, Where: where("yes", "true")})
		refused(r, viewread.ErrCursor, viewread.Query{View: "thing", Cursor: cursor, Order: []viewread.Sort{{Column: "id", Descending: true}}})

		// A page ends early rather than with a value that no cursor can hold.
		page := read(t, r, viewread.Query{View: "texts", Limit: 2})
		require.Len(t, page.Rows, 1)
		refused(r, viewread.ErrTooLarge, viewread.Query{View: "texts", Limit: 1, Cursor: page.Cursor})
		require.Len(t, read(t, r, viewread.Query{View: "texts", Limit: 2, Cursor: page.Cursor}).Rows, 2)

		require.Equal(t, []string{`{"id":2}`, `{"id":1}`, `{"id":"9007199254740993"}`}, readAll(t, r, viewread.Query{View: "by_length"}))
		refused(r, viewread.ErrTooLarge, viewread.Query{View: "by_length", Limit: 2})

		small := openReader(t, viewread.OfSink(s), viewread.Options{PageBytesMax: 30_000})
		require.Len(t, read(t, small, viewread.Query{View: "thing"}).Rows, 1)
		require.Len(t, readAll(t, small, viewread.Query{View: "thing"}), 3)
		refused(openReader(t, viewread.OfSink(s), viewread.Options{PageBytesMax: 1000}), viewread.ErrTooLarge, viewread.Query{View: "thing"})
	})
}

func TestOnlyFewRowsAreSortedWithoutAnIndex(t *testing.T) {
	onFirst(t, func(t *testing.T, _, db string) {
		f := newFixture(t, db, 1)
		for id := range 10_001 {
			f.add(0, `{"id":%d}`, id)
		}
		s := f.parse("sink: many\nsource: { record: { id: int64 } }\nviews: [{ table: t, key: { id: d.id }, set: { n: d.id, later: d.id > 0 } }]")
		f.run(s)
		r := f.reader(s)
		q := viewread.Query{View: "t", After: f.end(), Limit: 1, Order: []viewread.Sort{{Column: "n", Descending: true}}}
		_, err := r.Read(t.Context(), q)
		require.ErrorIs(t, err, viewread.ErrQuery)
		require.ErrorContains(t, err, "more than 10000 rows")
		q.Where = where("later", "true")
		require.Equal(t, []string{`{"id":10000,"n":10000,"later":true}`}, texts(read(t, r, q).Rows))
	})
}
