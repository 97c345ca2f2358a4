package sinks

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

func debeziumEvent(op, before, after string) string {
	return fmt.Sprintf(`{"before":%s,"after":%s,"source":{"schema":"public","table":"item"},"op":%q}`, before, after, op)
}

// changesOf returns what one transaction does to a mirror, or "! " and why it can't be applied.
func changesOf(e *rules.Evaluator, data string) string {
	changes, err := e.Changes(rules.Transaction{Header: 1, Data: []byte(data)})
	if err != nil {
		return "! " + err.Error()
	}
	var all []string
	for _, c := range changes {
		if c.Err != nil {
			return "! " + c.Key() + ": " + c.Err.Error()
		}
		words := []string{c.Rule.Name}
		for i, cell := range c.Cells {
			switch {
			case !c.Has.Contains(i):
			case cell.Null:
				words = append(words, "null")
			default:
				words = append(words, cell.Format(&c.View.Columns[i].Type))
			}
		}
		all = append(all, strings.Join(words, " "))
	}
	return strings.Join(all, ", ")
}

func TestMirrorReadsValuesOfSources(t *testing.T) {
	const (
		text    = `"__debezium_unavailable_value"`
		encoded = `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`
		money   = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
	)
	numbers := strings.ReplaceAll(fmt.Sprintf("%d", []byte(strings.Trim(text, `"`))), " ", ",")
	for _, c := range []struct{ column, schema, op, value, want string }{
		{"text(5)", "", "u", text, "patch 1"},
		{"bytes", "", "u", encoded, "patch 1"},
		{"json", "", "u", text, "patch 1"},
		{"json", "", "u", "[" + text + "]", "patch 1"},
		{"json", "", "u", "[" + encoded + "]", "patch 1"},
		{"json", "", "u", `["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]`, "patch 1"},
		{"json", "", "u", numbers, "patch 1"},
		{"json", "", "u", "{" + text + ":" + text + "}", "patch 1"},
		{"json", "", "u", fmt.Sprintf("%q", "{"+text+":"+text+"}"), "patch 1"},
		{"json", "", "u", "[" + text + ",1]", "copy 1 [" + text + ",1]"},
		{"text", "", "c", text, "replace: { unavailable: null }"},
		{"{ type: 'text?', replace: { unavailable: null } }", "", "c", text, "copy 1 null"},
		{"text(5)", "", "c", `"much too long"`, `! item/"1": record: table item: in after, field v has more than 5`},
		{"'decimal(10,2)'", money, "c", `"BOI="`, "copy 1 12.50"},
		{"'decimal(10,2)'", money, "c", `"/w=="`, "copy 1 -0.01"},
		{"'decimal(10,2)'", money, "c", `"1234"`, "copy 1 -26588.24"},
		{"text", money, "c", `"BOI="`, "copy 1 BOI="},
		{"'decimal(10,2)'", "", "c", `{"scale":1,"value":"fQ=="}`, "copy 1 12.50"},
		{"'decimal(10,2)'", "", "c", `"BOI="`, "decimal.handling.mode"},
		{"{ type: 'decimal(10,2)', encoding: base64 }", "", "c", `"BOI="`, "copy 1 12.50"},
		{"timestamp", `"name":"io.debezium.time.MicroTimestamp"`, "c", "1000001", "copy 1 1970-01-01T00:00:01.000001Z"},
		{"bool", "", "c", "1", "copy 1 true"},
		{"bool", "", "c", "2", "is not bool"},
		{"'timestamp?'", "", "c", `"0000-00-00 00:00:00"`, "copy 1 null"},
		{"'timestamp?'", "", "c", "9223372036825200000", "replace: { infinity: null }"},
		{"{ type: date, replace: { infinity: 9999-12-31 } }", "", "c", "-2147472692", "copy 1 9999-12-31"},
		{"{ type: 'date?', replace: { minus_infinity: null } }", "", "c", "-2147472691", "copy 1 null"},
		{"{ type: 'timestamp?', unit: ns, replace: { infinity: null } }", "", "c", "9223372036854775807", "copy 1 null"},
		{"{ type: timestamp, unit: s }", "", "c", "-2147472692", "copy 1 1901-12-13T23:48:28.000000Z"},
		{"{ type: date, replace: { infinity: 9999-12-31 } }", "", "c", `"infinity"`, "copy 1 9999-12-31"},
		{"{ type: 'decimal(5,0)?', replace: { nan: null } }", "", "c", `"NAN"`, "copy 1 null"},
	} {
		s, err := Parse("m.yaml", fmt.Appendf(nil, "sink: m\ntarget: postgres://db/x\nsource: { changes: { format: debezium, missing: erase } }\nviews: [{ table: item, mirror: true, key: [id], columns: { id: int64, v: %s } }]", c.column), Options{})
		require.NoError(t, err)
		data := debeziumEvent(c.op, "null", `{"id":1,"v":`+c.value+`}`)
		if c.schema != "" {
			data = fmt.Sprintf(`{"schema":{"fields":[{"field":"after","fields":[{"field":"v",%s}]}]},"payload":%s}`, c.schema, data)
		}
		if got := changesOf(s.spec.rules.Evaluator(), data); strings.HasPrefix(got, "! ") {
			require.Contains(t, got, c.want, data)
		} else {
			require.Equal(t, c.want, got, data)
		}
	}
}

func TestMirrorSkipsNotices(t *testing.T) {
	const view = "mirror: true, columns: { id: int64 }"
	e := mirrorOf(t, "changes: { format: debezium, missing: erase }", view).spec.rules.Evaluator()
	for _, data := range []string{
		`{"ts_ms":1}`, `{"schema":{},"payload":{"ts_ms":1}}`, `{"status":"BEGIN","id":"5:7","event_count":null}`,
		`{"op":"m","source":{"table":""},"message":{}}`, `{"source":{"table":"item"},"ddl":"ALTER TABLE item"}`,
	} {
		require.Empty(t, changesOf(e, data), data)
	}
	require.Contains(t, changesOf(e, `{"id":1,"ts_ms":1}`), "source.table is missing", "a bare row is no heartbeat")

	e = mirrorOf(t, "changes: { format: maxwell, missing: erase }", view).spec.rules.Evaluator()
	require.Empty(t, changesOf(e, `{"table":"item","type":"bootstrap-start","data":{}}`))
	require.Equal(t, "copy 1", changesOf(e, `{"table":"item","type":"bootstrap-insert","data":{"id":1}}`))
}

func TestMirrorWarnsOnce(t *testing.T) {
	s := mirrorOf(t, "changes: { format: debezium, missing: erase }", "mirror: true, columns: { id: int64, titel: 'text?' }")
	var warnings []string
	s.spec.rules.WarnTo(func(text string) { warnings = append(warnings, text) })
	for range 2 {
		e := s.spec.rules.Evaluator()
		changesOf(e, debeziumEvent("c", "null", `{"id":1,"title":"a"}`))
		changesOf(e, debeziumEvent("u", "null", `{"id":1}`))
	}
	require.Len(t, warnings, 1)
	require.Regexp(t, `new snapshot.*"title"`, warnings[0])
}

func TestMirrorNamesTheRemedy(t *testing.T) {
	const view = "mirror: true, columns: { id: int64, tier: text }"
	e := mirrorOf(t, "changes: { format: debezium, missing: erase }", view).spec.rules.Evaluator()
	require.Regexp(t, `tier is missing.*with a \?.*new snapshot`, changesOf(e, debeziumEvent("c", "null", `{"id":1}`)))
	require.Contains(t, changesOf(e, `{"Customer":"1"}`), "kind 1 are not changes of rows, give each mirror kind:")
	e = mirrorOf(t, "changes: { table: none, missing: erase }", view).spec.rules.Evaluator()
	require.Contains(t, changesOf(e, `{"Customer":"1"}`), "give each mirror kind:")
}

// A wide mirror, a materialized view and a replay follow updates that lack values, changed keys and truncates.
func TestMirrorKeepsValuesThatWereNotSent(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	const placeholder = `"__debezium_unavailable_value"`
	var columns, fields, unsent string
	for i := range 298 {
		columns += fmt.Sprintf("c%d: int32, ", i)
		fields += fmt.Sprintf(`"c%d":%[1]d,`, i)
		unsent += fmt.Sprintf(`"c%d":%s,`, i, placeholder)
	}
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		s := w.sink(`
sink: mirror
source: { changes: debezium }
views: [{ table: item, mirror: true, key: [id], columns: { id: int64, ` + columns + `body: text(9) } }]
derived: [{ view: bodies, materialized: true, sql: "SELECT id, body FROM item" }]`)
		seed := rand.Uint64()
		t.Logf("seed %d", seed)
		random := rand.New(rand.NewPCG(seed, 0))
		source := map[int]string{}
		var log []string
		for round := range 3 {
			for n := range 30 {
				old, id := random.IntN(8), random.IntN(8)
				_, taken := source[id]
				switch body, exists := source[old]; {
				case round == 1 && n == 20:
					clear(source)
					log = append(log, debeziumEvent("t", "null", "null"))
				case exists && (!taken || id == old):
					delete(source, old)
					source[id] = body
					log = append(log, debeziumEvent("u", fmt.Sprintf(`{"id":%d}`, old), fmt.Sprintf(`{"id":%d,%s"body":%s}`, id, unsent, placeholder)))
				case exists:
					delete(source, old)
					log = append(log, debeziumEvent("d", fmt.Sprintf(`{"id":%d}`, old), "null"))
				default:
					source[old] = fmt.Sprint("b", len(log))
					log = append(log, debeziumEvent("c", "null", fmt.Sprintf(`{"id":%d,%s"body":%q}`, old, fields, source[old])))
				}
			}
			w.apply(s, log...)
			for _, table := range []string{"item", "bodies"} {
				rows, err := s.Rows(t.Context(), table)
				require.NoError(t, err)
				got := map[string]string{}
				for _, r := range rows.Rows {
					got[r[0].Text] = r[len(r)-1].Text
				}
				require.Len(t, got, len(source), table)
				for id, body := range source {
					require.Equal(t, body, got[fmt.Sprint(id)], table)
				}
			}
		}

		layout, item := s.spec.layout(w.dialect, 1), s.spec.rules.Views[0]
		stored := func(each func(rowdiff.Row) error) error {
			rows, err := w.pool.QueryContext(t.Context(), layout.SelectUnsorted(item))
			require.NoError(t, err)
			defer rows.Close()
			return tables.EachRow(item, rows, each)
		}
		for _, bytesMax := range []int{1 << 30, 2000} {
			replay := tables.NewReplay(layout, bytesMax)
			e := s.spec.rules.Evaluator()
			for _, data := range log {
				changes, err := e.Changes(rules.Transaction{Data: []byte(data)})
				require.NoError(t, err)
				for c := range slices.Values(changes) {
					require.NoError(t, replay.Add(tables.Origin{}, &c))
				}
			}
			result, _, err := replay.Compare(t.Context(), item, stored, nil)
			replay.Close()
			require.NoError(t, err)
			require.Empty(t, result.Lines())
		}
	})
}

// A sink that has stopped at a placeholder in an insert continues without a new version.
func TestReplacingAPlaceholderWithNullKeepsTheFingerprint(t *testing.T) {
	fingerprint := func(replace string) string {
		return mirrorOf(t, "changes: { format: debezium, missing: erase }", "mirror: true, columns: { id: int64, body: { type: 'text?'"+replace+" } }").spec.rules.Fingerprint()
	}
	require.Equal(t, fingerprint(""), fingerprint(", replace: { unavailable: null }"))
	require.NotEqual(t, fingerprint(""), fingerprint(", replace: { unavailable: lost }"))
}

func TestExplanationOfAMirror(t *testing.T) {
	all, err := mirrorOf(t, "changes: { format: debezium, missing: keep }", "mirror: true, columns: { id: int64 }").Explain(1)
	require.NoError(t, err)
	require.Regexp(t, "rule patch: when an update has a placeholder.*\n  rule truncate", all[0].String())
}

// A materialized view follows a truncate that takes more than one page of keys.
func TestLargeTruncate(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		s := w.sink(`
sink: mirror
source: { changes: { format: debezium, missing: erase } }
views: [{ table: item, mirror: true, key: [shop, id], columns: { shop: text(9), id: int64 } }]
derived: [{ view: total, materialized: true, sql: "SELECT count(*) AS n, sum(id) AS ids FROM item" }]`)
		var log []string
		for id := range 5100 {
			log = append(log, debeziumEvent("c", "null", fmt.Sprintf(`{"shop":"%c","id":%d}`, "aBc"[id%3], id)))
		}
		w.apply(s, log...)
		w.apply(s, append(log, debeziumEvent("t", "null", "null"), log[7])...)
		for table, want := range map[string]string{"item": "[[B 7]]", "total": "[[1 7]]"} {
			rows, err := s.Rows(t.Context(), table)
			require.NoError(t, err)
			require.Equal(t, want, fmt.Sprint(rows.Rows))
		}
	})
}
