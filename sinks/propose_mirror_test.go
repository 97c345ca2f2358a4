package sinks

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/propose"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// proposedWithWarnings returns a file that may have mistakes.
func proposedWithWarnings(t *testing.T, real bool, lines ...string) (text, warnings string) {
	t.Helper()
	var out strings.Builder
	sample, names := logOf(lines...)
	file, err := proposeFor(t.Context(), sample, propose.Options{Names: names}, ProposeOptions{Log: "waltz://log", DB: "${env:UNSET_DB}", Real: real, Warnings: &out})
	require.NoError(t, err)
	return string(file), out.String()
}

func TestProposedMirrors(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	insert := func(row string) string { return debeziumEvent("c", "null", row) }
	described := func(row string) string {
		return `{"schema":{"fields":[{"field":"after","fields":[{"field":"id","type":"int32"},{"field":"note","type":"string","optional":true},` +
			`{"field":"rate","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"4"}},` +
			`{"field":"sold","type":"int32","name":"io.debezium.time.Date"},{"field":"doc","type":"string","name":"io.debezium.data.Json"}]}]},"payload":` + insert(row) + "}"
	}
	for name, c := range map[string]struct {
		log, rows  []string
		has, warns string
	}{
		"an update keeps what it lacks": {
			log:  []string{`{"table":"t","op":"I","after":{"id":1,"a":"x","b":"y"}}`, `{"table":"t","op":"U","after":{"id":1,"a":"z"}}`},
			rows: []string{"id a b", "1 z y"}, has: "b: text\n", warns: "keeps the old value",
		},
		"unless inserts leave out nulls": {
			log:  []string{`{"table":"t","op":"I","after":{"id":1,"a":"x"}}`, `{"table":"t","op":"I","after":{"id":2}}`, `{"table":"t","op":"D","before":{"id":2}}`},
			rows: []string{"id a", "1 x"}, has: "missing: erase }", warns: "leave out nulls",
		},
		"two schemas": {
			log:  []string{insert(`{"id":1}`), strings.Replace(debeziumEvent("u", "null", `{"id":2}`), "public", "archive", 1)},
			rows: []string{"id", "1"}, has: "table: archive_item\n    mirror: archive.item", warns: "keys of public_item and archive_item",
		},
		"notices, truncates and placeholders": {
			log: []string{
				insert(`{"id":9,"tags":[]}`), `{"ts_ms":1}`, `{"schema":null,"payload":null}`, debeziumEvent("t", "null", "null"), `{"op":"m"}`,
				insert(`{"id":1,"tags":[2]}`), debeziumEvent("u", "null", `{"id":1,"tags":"__debezium_unavailable_value"}`),
			},
			rows: []string{"id tags", "1 [2]"}, has: "changes: { format: debezium }\n", warns: "Check the types",
		},
		"types from the schema": {
			log:  []string{described(`{"id":1,"note":"a","rate":"BOI=","sold":20513,"doc":"[1]"}`)},
			rows: []string{"id note rate sold doc", "1 a 12.50 2026-03-01 [1]"}, has: "note: text?\n      rate: decimal(4,2)\n      sold: date\n      doc: json\n",
		},
		"Maxwell names the key": {
			log:  []string{`{"table":"t","type":"bootstrap-start","data":{}}`, `{"table":"t","type":"insert","data":{"id":1,"n":2},"primary_key_columns":["n"]}`},
			rows: []string{"n id", "2 1"}, has: "key: [n]\n",
		},
		"a key that names the table": {
			log:  []string{`{"table":"orders","op":"c","after":{"product_id":7,"order_number":1}}`},
			rows: []string{"order_number product_id", "1 7"}, has: "[order_number]  # guessed",
		},
		"a key that is used again after a truncate": {
			log:  []string{insert(`{"id":1,"n":1}`), debeziumEvent("t", "null", "null"), insert(`{"id":1,"n":2}`)},
			rows: []string{"id n", "1 2"}, has: "kind: [1]\n    key: [id]",
		},
		"an added column, and a part of a new snapshot": {
			log:  []string{insert(`{"id":1}`), debeziumEvent("r", "null", `{"id":1,"tier":"basic"}`)},
			rows: []string{"id tier", "1 basic"}, has: "tier: text?", warns: "first rows of item lack tier",
		},
		"a dropped column": {
			log:  []string{strings.Replace(described(`{"id":1,"old":"a"}`), `"note"`, `"old"`, 1), described(`{"id":2}`), strings.Replace(described(`{"id":2}`), `"c"`, `"d"`, 1)},
			rows: []string{"id old", "1 a"}, has: "old: text?", warns: "dropped or renamed old of item",
		},
		"other kinds": {
			log:  []string{`row {"table":"Play Lists","op":"c","after":{"id":1,"in2024":2}}`, `visit {"page":1}`},
			rows: []string{"id in2024", "1 2"}, has: "kind: [row]", warns: "skip them",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			proposedWithWarnings(t, true, c.log...)
			text, warnings := proposedWithWarnings(t, false, c.log...)
			require.Contains(t, text, c.has)
			require.Contains(t, warnings, c.warns)
			require.NotContains(t, warnings, "will stop")
			p := proposal{t: t, text: text}.on("sqlite://" + filepath.Join(t.TempDir(), "r.db"))
			p.passesItsTest()
			sample, _ := logOf(c.log...)
			require.Equal(t, c.rows, p.rebuild(sample), text)
		})
	}
}

func TestAProposalSaysWhatIsLeftToTheUser(t *testing.T) {
	t.Parallel()
	text, warnings := proposedWithWarnings(t, false, `{"table":"sales","op":"c","after":{"receipt":1,"product_id":7,"shop_id":2}}`)
	require.Contains(t, warnings, "Write the primary keys of sales")
	_, err := Parse("proposal.yaml", []byte(strings.Replace(text, "${env:UNSET_DB}", "sqlite:///r.db", 1)), Options{})
	require.ErrorContains(t, err, "key")
	require.Contains(t, text, "No column is id")

	text, _ = proposedWithWarnings(t, false, debeziumEvent("c", "null", `{"id":1,"n":1}`), debeziumEvent("c", "null", `{"id":1,"n":2}`))
	require.Contains(t, text, "[id] is not proposed, because two inserts")

	_, warnings = proposedWithWarnings(t, false, debeziumEvent("c", "null", `{"id":1,"until":"2026-03-01"}`), debeziumEvent("c", "null", `{"id":2,"until":"infinity"}`))
	require.Regexp(t, "will stop at transaction 1 .*replace", warnings)

	_, warnings = proposedWithWarnings(t, false, `{"op":"c","after":{"id":1}}`)
	require.Contains(t, warnings, "No mirror is proposed, because the changes of rows have no field table")

	_, warnings = proposedWithWarnings(t, false, debeziumEvent("c", "null", `{"id":1}`), `{"a":1}`, `{"a":2}`)
	require.Contains(t, warnings, "only 1 of 3 transactions are changes of rows")
}

func TestAProposalFindsTablesThatTheSampleLacks(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	padding := strings.Repeat("x", sampleBytesMax/25)
	for i := range 28 {
		log.Append(0, waltz.Transaction{Data: fmt.Appendf(nil, `{"table":"large","op":"c","after":{"id":%d},"padding":"%s"}`, i, padding)})
	}
	log.Append(0, waltz.Transaction{Header: 7, Data: []byte(`{"table":"small","op":"c","after":{"id":1}}`)})
	text, err := Propose(t.Context(), log.Client(), ProposeOptions{Log: "waltz://log", DB: "sqlite:///r.db"})
	require.NoError(t, err)
	require.Contains(t, string(text), "table: small\n    mirror: true\n    kind: [0, 7]")
}

func TestNumbersInStringsAreProposedAsNumbers(t *testing.T) {
	t.Parallel()
	sample, _ := logOf(
		`{"user":"1","minutes":"9","km":"1.125","price":"1.50","zip":"12345","gate":"07","calls":"420777123456"}`,
		`{"user":"1","minutes":"120","km":"","price":"","zip":"54321","gate":"12","calls":"1"}`)
	p := proposed(t, sample, nil, false)
	p.passesItsTest()
	for _, field := range []string{"minutes: int64  #", "km: float64?", "price: decimal(18,2)?", "zip: text  #", "gate: text  #"} {
		require.Contains(t, p.text, field)
	}
	require.NotContains(t, p.text, "420777")
	require.Equal(t, []string{"user price changes", "1 1.50 1"}, p.rebuild(sample))
}
