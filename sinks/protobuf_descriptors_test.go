package sinks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const saleProto = `
name: "sale.proto" package: "shop" syntax: "proto2" dependency: "google/protobuf/duration.proto"
enum_type: { name: "State" value: { name: "OPEN" number: 0 } value: { name: "PAID" number: 1 } }
message_type: {
  name: "Sale"
  field: { name: "cents" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL }
  field: { name: "state" number: 2 type: TYPE_ENUM type_name: ".shop.State" label: LABEL_OPTIONAL }
  field: { name: "price" number: 3 type: TYPE_FLOAT label: LABEL_OPTIONAL }
  field: { name: "quantity" number: 4 type: TYPE_SINT64 label: LABEL_OPTIONAL default_value: "1" }
  field: { name: "hash" number: 5 type: TYPE_UINT64 label: LABEL_OPTIONAL }
  field: { name: "took" number: 6 type: TYPE_MESSAGE type_name: ".google.protobuf.Duration" label: LABEL_OPTIONAL }
  field: { name: "counts" number: 7 type: TYPE_MESSAGE type_name: ".shop.Sale.CountsEntry" label: LABEL_REPEATED }
  field: { name: "parts" number: 8 type: TYPE_MESSAGE type_name: ".shop.Sale.PartsEntry" label: LABEL_REPEATED }
  field: { name: "before" number: 9 type: TYPE_MESSAGE type_name: ".shop.Sale" label: LABEL_OPTIONAL }
  field: { name: "states" number: 10 type: TYPE_ENUM type_name: ".shop.State" label: LABEL_REPEATED options: { packed: true } }
  nested_type: {
    name: "CountsEntry" options: { map_entry: true }
    field: { name: "key" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
    field: { name: "value" number: 2 type: TYPE_INT64 label: LABEL_OPTIONAL }
  }
  nested_type: {
    name: "PartsEntry" options: { map_entry: true }
    field: { name: "key" number: 1 type: TYPE_UINT32 label: LABEL_OPTIONAL }
    field: { name: "value" number: 2 type: TYPE_MESSAGE type_name: ".shop.Part" label: LABEL_OPTIONAL }
  }
}
message_type: {
  name: "Part"
  field: { name: "phase" number: 1 type: TYPE_ENUM type_name: ".shop.State" label: LABEL_OPTIONAL }
}`

// Edits of saleProto.
var (
	withRefunds = []string{`"PAID" number: 1 }`, `"PAID" number: 1 } value: { name: "REFUNDED" number: 2 }`}
	withNote    = []string{`name: "Sale"`, `name: "Sale" field: { name: "note" number: 20 type: TYPE_STRING label: LABEL_OPTIONAL }`}
)

// parseSales reads a sink of edited descriptors. source has further keys, and rest is the rest of the file.
func parseSales(t *testing.T, db, source, rest string, edits ...string) (*Sink, error) {
	t.Helper()
	dir, file := t.TempDir(), &descriptorpb.FileDescriptorProto{}
	require.NoError(t, prototext.Unmarshal([]byte(strings.NewReplacer(edits...).Replace(saleProto)), file))
	raw, err := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		protodesc.ToFileDescriptorProto(durationpb.File_google_protobuf_duration_proto), file,
	}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "sale.binpb"), raw, 0o600))

	text := fmt.Sprintf("sink: sales\nsource: { protobuf: { descriptors: sale.binpb, message: shop.Sale }, %s }\n%s", source, rest)
	return Parse(filepath.Join(dir, "sales.yaml"), []byte(text), Options{DB: db})
}

func salesSink(t *testing.T, db, rest string, edits ...string) *Sink {
	t.Helper()
	s, err := parseSales(t, db, "headers: []", rest, edits...)
	require.NoError(t, err)
	return s
}

func setting(expression string) string {
	return fmt.Sprintf("views: [{ table: t, key: { k: 1 }, set: { x: %q } }]", expression)
}

// encodedSale returns a message as a producer with edited descriptors writes it.
func encodedSale(t *testing.T, text string, edits ...string) []byte {
	t.Helper()
	data, err := salesSink(t, "", setting("1"), edits...).spec.rules.Encode([]byte(text))
	require.NoError(t, err)
	return data
}

func TestProtobufValues(t *testing.T) {
	t.Parallel()
	data := encodedSale(t, `{"state":"PAID","hash":"18446744073709551615","took":"90s","counts":{"b":3,"a":2},"parts":{"7":{"phase":"PAID"}}}`)
	for expression, want := range map[string]string{
		"size(d.counts)":                      "2",
		`d.counts["a"] + d.counts.b`:          "5",
		`"a" in d.counts && !has(d.counts.c)`: "true",
		"d.counts.map(k, k).join()":           "ab",
		`d.parts[7].phase == "PAID"`:          "true",
		"d.counts":                            `{"a":"2","b":"3"}`,
		"d.quantity":                          "1",
		"has(d.quantity)":                     "false",
		"d.cents":                             "null",
		"string(d.hash)":                      "18446744073709551615",
		"d.hash % 16":                         "15",
		"d.hash > 5 && d.hash != 0":           "true",
		"string(decimal(d.hash) + 1)":         "18446744073709551616",
		"d.hash + 1":                          "rule t/1, column x: unsigned integer overflow",
		"duration(d.took).getSeconds()":       "90",
		`coalesce(d.state, "NONE") == "NONE"`: "false",
		`d.state in ["OPEN", "PAID"]`:         "true",
		`d.states.exists(s, s == "PAID")`:     "false",
	} {
		require.Equal(t, want, cellOf(salesSink(t, "", setting(expression)), data), expression)
	}

	require.Contains(t, cellOf(salesSink(t, "", setting("d.hash")), data), "decimal(20,0)")
	const wide = `views: [{ table: t, key: { k: 1 }, set: { x: d.hash }, columns: { x: "decimal(20,0)" } }]`
	require.Equal(t, "18446744073709551615", cellOf(salesSink(t, "", wide), data))
	const each = `views: [{ table: t, each: { k: d.counts }, key: { k: k }, add: { x: "d.counts[k]" } }]`
	require.Equal(t, "2", cellOf(salesSink(t, "", each), data))
}

func TestAMisspelledValueIsRefused(t *testing.T) {
	t.Parallel()
	for _, expression := range []string{
		`d.state == "PAYD"`, `"PAYD" != d.state`, `d.state in ["OPEN", "PAYD"]`, `"PAYD" in d.states`, `d.states.exists(s, s == "PAYD")`, `d.parts[1].phase == "PAYD"`,
	} {
		_, err := parseSales(t, "", "headers: []", setting(expression))
		require.ErrorContains(t, err, `"PAYD" is not among the values`, expression)
	}
	for _, field := range []string{"state: { type: text, values: [PAID] }", "state: { type: text, values: [PAID, PAYD] }"} {
		_, err := Parse("s.yaml", []byte("sink: s\nsource: { record: { "+field+" } }\n"+setting(`d.state == "PAYD"`)), Options{})
		require.Equal(t, strings.Contains(field, "PAYD"), err == nil, "%s: %v", field, err)
	}
}

func TestAnEnumValueHasOnlyTheFirstOfItsNames(t *testing.T) {
	t.Parallel()
	aliased := []string{`"PAID" number: 1 }`, `"PAID" number: 1 } value: { name: "SETTLED" number: 1 } options: { allow_alias: true }`}
	_, err := parseSales(t, "", "headers: []", setting(`d.state == "SETTLED"`), aliased...)
	require.ErrorContains(t, err, `"SETTLED" is not among the values`)

	data := encodedSale(t, `{"state":"SETTLED"}`, aliased...)
	require.Equal(t, "true", cellOf(salesSink(t, "", setting(`d.state == "PAID"`), aliased...), data))
}

// Only the rules whose results have changed get another fingerprint, also if an earlier correction is in it.
func TestCorrectionsOfProtobuf(t *testing.T) {
	t.Parallel()
	for expression, corrected := range map[string]bool{
		"size(d.counts)": true, "d.quantity": true, "has(d.quantity) ? d.quantity : 5": false, "d.counts": false, "d.hash": false, "d.took": false,
	} {
		require.Equal(t, corrected, len(salesSink(t, "", setting(expression)).spec.rules.Corrected) > 0, expression)
	}
	const text = "decimal(d.quantity) + 0.5"
	without := salesSink(t, "", setting(text), ` default_value: "1"`, "").spec.rules
	require.NotEmpty(t, without.Corrected)
	require.NotEqual(t, without.Fingerprint(), salesSink(t, "", setting(text)).spec.rules.Fingerprint())
}

func TestAnUndescribedEventIsNoticed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		expression, event, field string
		producer                 []string
	}{
		{"d.state", `{"state":"REFUNDED"}`, "Sale.state", withRefunds},
		{"size(d.states)", `{"states":["PAID","REFUNDED"]}`, "Sale.states", withRefunds},
		{"d.parts", `{"parts":{"1":{"phase":"REFUNDED"}}}`, "Part.phase", withRefunds},
		{"d.before", `{"before":{"state":"REFUNDED"}}`, "Sale.state", withRefunds},
		{"d.before", `{"before":{"note":"a"}}`, "field 20", withNote},
		{"d.price", `{"price":7.5}`, "Sale.price", []string{"TYPE_FLOAT", "TYPE_DOUBLE"}},
		{"d.cents", `{"cents":5000000000}`, "Sale.cents", []string{"TYPE_INT32", "TYPE_INT64"}},
		{"d.counts", `{"counts":{"a":7.5}}`, "CountsEntry.value", []string{"TYPE_INT64", "TYPE_DOUBLE"}},
	} {
		event := rules.Transaction{Data: encodedSale(t, c.event, c.producer...)}
		_, err := salesSink(t, "", setting(c.expression)).spec.rules.Evaluator().Changes(event)
		require.Regexp(t, c.field+".*write the descriptors again", err, c.event)

		_, err = salesSink(t, "", setting("d.hash")).spec.rules.Evaluator().Changes(event)
		require.NoError(t, err, "no rule reads %s", c.event)
	}
}

func TestAProtobufSinkKnowsItsKinds(t *testing.T) {
	t.Parallel()
	_, err := parseSales(t, "", "start: earliest", setting("d.cents"))
	require.ErrorContains(t, err, "headers: [paid]")

	s, err := parseSales(t, "", "start: earliest", "views: [{ table: t, kind: 1, key: { k: d.cents } }]")
	require.NoError(t, err)
	changes, err := s.spec.rules.Evaluator().Changes(rules.Transaction{Header: 2, Data: []byte("another message")})
	require.NoError(t, err)
	require.Empty(t, changes)
}

const sumOfStates = `errors: dead_letter
views: [{ table: sums, key: { state: d.state }, add: { cents: d.cents } }]
`

func TestDescriptorsMayGrowButNotChange(t *testing.T) {
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sums := func() string { return r.ask("SELECT state, cents FROM sums ORDER BY cents") }
		for _, event := range []string{`{"state":"PAID","cents":500}`, `{"state":"REFUNDED","cents":200}`} {
			log.Append(0, waltz.Transaction{Data: encodedSale(r.T, event, withRefunds...)})
		}
		require.ErrorContains(r, r.replace(log.Client(), salesSink(r.T, r.db, sumOfStates)), rules.CodeSource)
		require.Equal(r, "PAID 500", sums())

		grown := salesSink(r.T, r.db, sumOfStates+"derived: [{ view: other, sql: SELECT cents FROM sums }]", slices.Concat(withRefunds, withNote)...)
		require.False(r, r.planAndReplace(log, grown).NeedsRebuild)
		require.Equal(r, "REFUNDED 200, PAID 500", sums())

		// An instance with the earlier descriptors may still start, and forgets nothing.
		require.False(r, r.planAndReplace(log, salesSink(r.T, r.db, sumOfStates)).NeedsRebuild)
		renamed := []string{withRefunds[0], strings.Replace(withRefunds[1], "REFUNDED", "RETURNED", 1)}
		for _, edit := range [][]string{renamed, {`"PAID" number: 1`, `"PAID" number: 5`}, {`"cents" number: 1`, `"cents" number: 21`}, {"TYPE_INT32", "TYPE_SINT32"}} {
			s := salesSink(r.T, r.db, sumOfStates, edit...)
			_, err := s.Build(r.Context(), log.Client(), BuildOptions{})
			require.ErrorContains(r, err, "the descriptors have changed", edit)
			versions, err := s.Versions(r.Context())
			require.NoError(r, err)
			require.False(r, versions[0].Same)
		}
		require.Contains(r, r.planAndReplace(log, salesSink(r.T, r.db, sumOfStates, renamed...)).Reason, `"REFUNDED", and is now "RETURNED"`)
		require.Equal(r, "RETURNED 200, PAID 500", sums())
	})
}

func TestProtobufTablesOfAnEarlierReleaseNeedAVerification(t *testing.T) {
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		log.Append(0, waltz.Transaction{Data: encodedSale(r.T, `{"state":"PAID","cents":500}`)})
		s := salesSink(r.T, r.db, sumOfStates)
		execute := func(statement string) {
			_, err := r.pool.ExecContext(r.Context(), statement)
			require.NoError(r, err)
		}
		const forget = "UPDATE waltz_sinks SET show_sql = replace(show_sql, 'Descriptors', 'Forgotten')"
		unverified := func() bool {
			versions, err := s.Versions(r.Context())
			require.NoError(r, err)
			return versions[0].Unverified
		}
		verify := func() {
			_, err := s.Verify(r.Context(), log.Client(), 0)
			require.NoError(r, err)
		}

		require.NoError(r, r.replace(log.Client(), s))
		require.False(r, unverified())
		execute(forget)
		require.False(r, r.planAndReplace(log, s).NeedsRebuild)
		require.True(r, unverified())

		execute("UPDATE sums__v1 SET state = '1'")
		verify()
		require.True(r, unverified())
		execute("UPDATE sums__v1 SET state = 'PAID'")
		verify()
		require.False(r, unverified())

		execute(forget)
		accepting := strings.Replace(string(s.spec.text), "shop.Sale", "shop.Sale, accept: true", 1)
		accepted, err := Parse(s.spec.path, []byte(accepting), Options{DB: r.db})
		require.NoError(r, err)
		require.False(r, r.planAndReplace(log, accepted).NeedsRebuild)
		require.False(r, unverified())
	})
}
