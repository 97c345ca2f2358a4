package sinks

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// mirrorOf returns a sink with the mirror item, whose key is id.
func mirrorOf(t *testing.T, source, view string) *Sink {
	t.Helper()
	s, err := Parse("mirror.yaml", fmt.Appendf(nil, "sink: m\ntarget: sqlite:///x.db\nsource: { %s }\nviews: [{ table: item, key: [id], %s }]", source, view), Options{})
	require.NoError(t, err)
	require.Len(t, s.Warnings(), 1, "only that it has no tests")
	return s
}

// What a transaction of each form does to a mirror, or why it can't be applied.
func TestMirrorReadsChanges(t *testing.T) {
	const named = "mirror: true, columns: { id: int64, name: text }"
	for _, c := range []struct {
		source, view string
		want         map[string]string // by data
	}{
		{"changes: { missing: erase }", named, map[string]string{
			`{"after":{"name":"a","id":1},"op":"c","table":"it\u0065m"}`:                "put 1 a",
			`{"table":"ITEM","op":"UPDATE","before":{},"after":{"ID":1,"Name":"a"}}`:    "put 1 a",
			`{"table":"item","op":"u","before":{"id":1},"after":{"id":1,"name":"a"}}`:   "put 1 a",
			`{"table":"item","op":"u","before":{"id":2},"after":{"id":1,"name":"a"}}`:   "delete 2, put 1 a",
			`{"table":"item","op":"i","before":{"id":2},"after":{"id":1,"name":"a"}}`:   "put 1 a",
			`{"table":"item","op":"d","before":{"id":2,"name":7}}`:                      "delete 2",
			`{"table":"other","op":"?","after":7}`:                                      "",
			`{"table":"item","op":"d","before":{"name":"a"}}`:                           "! table item: in before, field id is missing",
			`{"table":"item","op":"d"}`:                                                 "! field before is missing or null",
			`{"table":"item","op":"u","before":{"id":1}}`:                               "! field after is missing or null",
			`{"table":"item","op":"c","after":[]}`:                                      "! field after is not a record",
			`{"table":"item","op":"c","after":{"id":1}}`:                                "! in after, field name is missing",
			`{"table":"item","op":"c","after":{"id":1,"name":null}}`:                    "! field name is null: write the type of its column with a ?",
			`{"table":"item","op":"c","after":{"id":true,"name":"a"}}`:                  "! field id is not int64",
			`{"table":"item","op":"c","after":{"id":1,"name":"a","Name":"b"}}`:          "! two fields have a name like name",
			`{"table":"item","op":"TRUNCATE"}`:                                          "truncate",
			`{"table":"item","op":"merge","after":{"id":1,"name":"a"}}`:                 "! field op is not insert, update or delete",
			`{"table":"item","after":{"id":1,"name":"a"}}`:                              "! field op is missing",
			`{"op":"c","after":{"id":1,"name":"a"}}`:                                    "! field table is missing",
			`{"table":"other"} {"table":"item","op":"c","after":{"id":1,"name":"abc"}}`: "! follow the record",
			`{"table":"item","op":"c","after":{"id":1,`:                                 "! EOF",
			`null`: "! field table is missing",
			``:     "! not valid JSON",
		}},
		{"changes: { format: debezium, missing: erase }", named, map[string]string{
			`{"before":null,"after":{"id":1,"name":"a"},"source":{"db":"x","table":"item"},"op":"r"}`:     "put 1 a",
			`{"schema":{"op":1},"payload":{"before":{"id":1},"source":{"table":"item"},"op":"d"}}`:        "delete 1",
			`{"source":{"table":"item"},"op":"t"}`:                                                        "truncate",
			`{"source":{"table":"item"},"op":"u","after":{"id":1,"name":"__debezium_unavailable_value"}}`: "patch 1",
			`{"source":null,"op":"c"}`:       "! field source.table is missing",
			`{"schema":null,"payload":null}`: "",
			`null`:                           "",
			``:                               "",
		}},
		{"changes: { format: debezium, table: [source.schema, source.table], missing: erase }", "mirror: shop.Items, columns: { id: date, at: { type: timestamp?, unit: us }, in: json? }", map[string]string{
			`{"source":{"table":"Items","schema":"shop"},"op":"c","after":{"id":365,"at":-1,"in":"[1]"}}`: "put 1971-01-01 1969-12-31T23:59:59.999999Z [1]",
			`{"source":{"table":"Items","schema":"shop"},"op":"c","after":{"id":"2026-03-01"}}`:           "put 2026-03-01 null null",
			`{"source":{"table":"Items","schema":"shop"},"op":"c","after":{"id":1767225600000}}`:          "! check the unit",
			`{"source":{"table":"Items","schema":"shop"},"op":"c","after":{"id":1,"in":"["}}`:             "! field in is not json",
			`{"source":{"table":"items","schema":"shop"},"op":"c"}`:                                       "",
			`{"source":{"table":"Items","schema":"audit"},"op":"c"}`:                                      "",
		}},
		{"changes: { table: none, op: meta.type, before: old, after: data, missing: erase }", "mirror: true, columns: { id: { type: int64, from: Item No }, at: timestamp? }", map[string]string{
			`{"meta":{"type":"update"},"data":{"Item No":1,"id":2},"old":{"at":1}}`: "put 1 null",
			`{"meta":{"type":"delete"},"data":{"Item No":1}}`:                       "delete 1",
			`{"meta":{"type":"insert"},"data":{"item no":1}}`:                       "! in data, field Item No is missing",
			`{"meta":{"type":"insert"},"data":{"Item No":1,"at":5}}`:                "! give its column the unit",
		}},
		{"changes: { missing: erase }", named + ", kind: 2", map[string]string{`not a change`: ""}},
		{"changes: { missing: erase }, kinds: { 1: {}, 2: { n: int64 } }", named + ", kind: 1", map[string]string{`{"table":"item","op":"d","before":{"id":1}}`: "delete 1"}},
	} {
		e := mirrorOf(t, c.source, c.view).spec.rules.Evaluator()
		for data, want := range c.want {
			changes, err := e.Changes(rules.Transaction{Header: 1, Data: []byte(data)})
			if len(changes) > 0 {
				err = changes[0].Err
			}
			if text, fails := strings.CutPrefix(want, "! "); fails {
				var failure *rules.Error
				require.ErrorAs(t, err, &failure, data)
				code, shown := failure.FaultCode()
				require.Equal(t, rules.CodeData, code, data)
				require.Contains(t, shown, text, data)
				continue
			}
			require.NoError(t, err, data)
			var got []string
			for _, change := range changes {
				require.NoError(t, change.Err, data)
				var cells []string
				for i, c := range change.Cells {
					if cells = append(cells, "null"); !c.Null {
						cells[i] = c.Format(&change.View.Columns[i].Type)
					}
				}
				switch change.Op() {
				case rules.Truncate:
					got = append(got, "truncate")
				case rules.Delete:
					got = append(got, "delete "+cells[0])
				case rules.Update:
					got = append(got, "patch "+cells[0])
				default:
					got = append(got, "put "+strings.Join(cells, " "))
				}
			}
			require.Equal(t, want, strings.Join(got, ", "), data)
		}
	}
}

// A mirror has the rows of its source after random changes, also of keys.
func TestMirrorHasTheRowsOfItsSource(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		s := w.sink(`
sink: mirror
source: { changes: { missing: erase } }
views:
  - { table: stock, mirror: true, key: [shop, item], columns: { shop: int64, item: text(9), pieces: int64? } }
  - { table: listed, mirror: stock, key: [shop, item], columns: { shop: int64, item: text(9) } }`)
		seed := rand.Uint64()
		t.Logf("seed %d", seed)
		random := rand.New(rand.NewPCG(seed, 0))
		draw := func() (key, fields string) {
			shop, item := random.IntN(3), "aAbc"[random.IntN(4)]
			return fmt.Sprintf("%d %c", shop, item), fmt.Sprintf(`"shop":%d,"item":"%c"`, shop, item)
		}
		source := map[string]string{}
		var log []string
		for range 4 {
			for range 40 {
				old, before := draw()
				key, after := draw()
				op, pieces := "cud"[random.IntN(3)], []string{"null", "1", "2"}[random.IntN(3)]
				if op != 'c' {
					delete(source, old)
				}
				if op != 'd' {
					source[key] = key + " " + pieces
				}
				log = append(log, fmt.Sprintf(`{"table":"stock","op":"%c","before":{%s},"after":{%s,"pieces":%s}}`, op, before, after, pieces))
			}
			w.apply(s, log...)
			for table, want := range map[string][]string{"stock": slices.Collect(maps.Values(source)), "listed": slices.Collect(maps.Keys(source))} {
				rows, err := s.Rows(t.Context(), table)
				require.NoError(t, err)
				var got []string
				for _, r := range rows.Rows {
					got = append(got, strings.Trim(fmt.Sprint(r), "[]"))
				}
				require.ElementsMatch(t, want, got, table)
			}
		}
	})
}

// All that decides which rows a mirror gets is in the fingerprint.
func TestMirrorFingerprint(t *testing.T) {
	const view = "mirror: true, columns: { id: date }"
	seen := map[string]bool{}
	for _, c := range [][2]string{
		{"changes: { missing: erase }", view},
		{"changes: { missing: erase }, headers: 1", view},
		{"changes: { format: debezium, missing: erase }", view},
		{"changes: { missing: keep }", view},
		{"changes: { missing: erase }", "mirror: true, columns: { id: { type: date, replace: { infinity: 9999-12-31 } } }"},
		{"changes: { table: none, missing: erase }", view},
		{"changes: { op: type, missing: erase }", view},
		{"changes: { before: old, missing: erase }", view},
		{"changes: { after: new, missing: erase }", view},
		{"changes: { missing: erase }", view + ", kind: 1"},
		{"changes: { missing: erase }", "mirror: item, columns: { id: date }"},
		{"changes: { missing: erase }", "mirror: items, columns: { id: date }"},
		{"changes: { missing: erase }", "mirror: true, columns: { id: { type: date, from: id } }"},
		{"changes: { missing: erase }", "mirror: true, columns: { id: { type: date, unit: ms } }"},
	} {
		hash := mirrorOf(t, c[0], c[1]).spec.rules.Fingerprint()
		require.False(t, seen[hash], c)
		seen[hash] = true
	}
	require.True(t, seen[mirrorOf(t, "changes: { format: plain, op: op, missing: erase }", view).spec.rules.Fingerprint()], "defaults may be written out")
}
