package sinks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestErrorsInDataNameARemedyThatWorks(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	const milliseconds = `timestamp(d.at / 1000) + duration(string(d.at % 1000) + "ms")`
	deep := strings.Repeat("[", 101) + "100000000000000000001" + strings.Repeat("]", 101)
	for name, c := range map[string]struct {
		system, record, rule string
		data                 []string
		says                 string
		wrong, right         string // the edit of the file
		rows                 string
	}{
		"a null list of records": {
			system: "sqlite", record: "lines: [{ sku: text }]", rule: "each: { l: d.lines }, set: { v: l.sku }",
			data: []string{`{"lines":null}`, `{"lines":[{"sku":"a"}]}`}, says: "field lines is null: declare it as { type: list, null: true, of: ... }",
			wrong: "[{ sku: text }]", right: "{ type: list, null: true, of: { sku: text } }", rows: "[[1 a]]",
		},
		"a null list of strings": {
			system: "sqlite", record: "tags: [text]", rule: "each: { tag: d.tags }, set: { v: tag }",
			data: []string{`{"tags":null}`, `{"tags":["a"]}`}, says: "field tags is null: declare it as { type: list, null: true, of: ... }",
			wrong: "[text]", right: "{ type: list, null: true, of: text }", rows: "[[1 a]]",
		},
		"a null number": {
			system: "sqlite", record: "n: int64", rule: "add: { v: d.n }",
			data: []string{`{"n":null}`}, says: "field n is null: write int64? as its type",
			wrong: "int64", right: "int64?", rows: "[[0 0]]",
		},
		"milliseconds": {
			system: "sqlite", record: "at: int64", rule: "set: { v: 'timestamp(d.at)' }",
			data: []string{`{"at":1767225600123}`}, says: milliseconds,
			wrong: "timestamp(d.at)", right: milliseconds, rows: "[[0 2026-01-01T00:00:00.123000Z]]",
		},
		"milliseconds in a timestamp": {
			system: "sqlite", record: "at: timestamp", rule: "set: { v: d.at }",
			data: []string{`{"at":1767225600123}`}, says: "declare a number as int64; for milliseconds since 1970, write " + milliseconds,
			wrong: "timestamp", right: "int64", rows: "[[0 1767225600123]]",
		},
		"deep JSON": {
			system: "mariadb", record: "doc: json", rule: "set: { v: d.doc }",
			data: []string{`{"doc":` + deep + "}"}, says: "column v: the JSON is nested too deeply",
			wrong: "set:", right: "columns: { v: text }, set:", rows: "[[0 " + deep + "]]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSystems(t, []string{c.system}, func(t *testing.T, db string) {
				w := newWorkbench(t, db)
				text := fmt.Sprintf("\nsink: s\nsource: { record: { %s } }\nviews: [{ table: t, key: { id: tx.id }, %s }]", c.record, c.rule)

				_, err := runAll(t, w.sink(text), given(c.data...), applier.Options{})

				require.ErrorContains(t, err, c.says)
				require.Equal(t, c.rows, w.rowsAfter("\nversion: 2"+strings.Replace(text, c.wrong, c.right, 1), c.data...))
			})
		})
	}
}

func TestAnOverriddenAddressNeedsNoVariable(t *testing.T) {
	const text = `
sink: s
source: { log: '${env:UNSET_LOG}', postgres: '${env:UNSET_SOURCE}' }
target: '${env:UNSET_FOLDER}/x.db'
derived: [{ view: v, sql: SELECT id FROM t }]`
	o := Options{Log: "waltz://127.0.0.1:1", DB: "sqlite:///x.db", Postgres: "postgres://127.0.0.1:1/x"}

	s, err := Parse("s.yaml", []byte(text), o)
	require.NoError(t, err)
	require.Equal(t, o.Log, s.Log())

	o.Postgres = ""
	_, err = Parse("s.yaml", []byte(text), o)
	require.ErrorContains(t, err, "UNSET_SOURCE is not set")
	require.NotContains(t, err.Error(), "UNSET_LOG is not set")
}

func TestLintWarnsOfLargeIntegersInJSON(t *testing.T) {
	const text = "sink: s\nsource: { record: { id: int64, doc: json } }\nviews: [{ table: t, key: { id: d.id }, set: { doc: d.doc } }]"

	s, err := Parse("s.yaml", []byte(text), Options{DB: "mysql://127.0.0.1:1/x"})

	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(s.Warnings()), "integer beyond 64 bits")
}

func TestAProposalCommentsOnBitsAndUnsignedNumbers(t *testing.T) {
	t.Parallel()
	const schema = `{"fields":[{"field":"after","fields":[{"field":"id","type":"int64"},{"field":"big","type":"int64"},` +
		`{"field":"flags","type":"bytes","name":"io.debezium.data.Bits"}]}]}`
	event := debeziumEvent("c", "null", `{"id":1,"big":-1,"flags":"AQI="}`)

	text, _ := proposedWithWarnings(t, false, `{"schema":`+schema+`,"payload":`+event+"}")

	require.Regexp(t, `flags: .*# .*lowest byte first`, text)
	require.Regexp(t, `big: .*# .*bigint.unsigned.handling.mode=precise`, text)
	require.NotRegexp(t, `id: .*unsigned`, text)
}
