package sinks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func (r report) parsed(text string) *Sink {
	r.Helper()
	s, err := Parse("sales.yaml", []byte(text), Options{DB: r.db})
	require.NoError(r, err)
	return s
}

func TestAFailingViewStopsNoSinkByDefault(t *testing.T) {
	const text = `sink: sales
source: { record: { n: int64 } }
views: [{ table: numbers, key: { n: d.n } }]
derived: [{ view: sizes, materialized: true, sql: "SELECT abs(n) AS size FROM numbers" }]
`
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, `{"n":-9223372036854775808}`)
		sell(log, `{"n":2}`)
		require.Error(r, r.replace(log.Client(), r.parsed(text+"errors: { views: fail }")))
		require.False(r, r.planAndReplace(log, r.parsed(text)).NeedsRebuild)
		require.Equal(r, "2", r.ask("SELECT count(*) FROM numbers"))
	})
}

func TestAChoiceOfDecimalsIsADecimal(t *testing.T) {
	const text = `sink: sales
source: { record: { id: int64, offer: "decimal(6,2)?", price: "decimal(6,2)", exact: "decimal(6,3)?" } }
views:
  - table: item
    key: { id: d.id }
    rules:
      - { when: d.id < 3, set: { price: "coalesce(d.offer, d.price)" } }
      - { set: { price: "coalesce(d.exact, d.price)" } }
`
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, `{"id":1,"price":10}`)
		sell(log, `{"id":2,"price":10,"offer":9}`)
		sell(log, `{"id":3,"price":10,"exact":9.125}`)

		require.NoError(r, r.replace(log.Client(), r.parsed(text+"    columns: { price: text }")))
		require.Equal(r, "1, 2, 3", r.ask("SELECT id FROM item ORDER BY price"))

		const advice = `add columns: { price: "text" }`
		require.ErrorContains(r, r.parsed(text).Check(r.Context(), 1), advice)
		require.Contains(r, r.planAndReplace(log, r.parsed(text)).Reason, advice)
		require.Equal(r, "2, 3, 1", r.ask("SELECT id FROM item ORDER BY price"))
	})
}

func TestMistakesInTheHeadOfAFile(t *testing.T) {
	t.Parallel()
	const mirror = "\nsink: s\nviews: [{ table: t, mirror: true, kind: changed, key: [id], columns: { id: int64 } }]"
	for head, want := range map[string]string{
		"edition: 3\nsource: { changes: { missing: keep } }":        "s.yaml:1:10: SINK004 edition can only be 2",
		"edition: 1\nsource: { changes: { missing: keep } }":        "edition can only be 2",
		"source: { changes: true }":                                 "s.yaml:1:20: SINK003 changes must say",
		"source: { changes: maxwell }":                              "s.yaml:1:20: SINK003 changes must say",
		"source: { changes: { missing: keep }, ignore: [changed] }": `a rule applies the kind "changed"`,
	} {
		_, err := Parse("s.yaml", []byte(head+mirror), Options{})
		require.ErrorContains(t, err, want)
	}
	r := report{T: t}
	first := r.parsed("source: { changes: { missing: erase } }" + mirror)
	second := r.parsed("edition: 2\nsource: { changes: { missing: erase }, ignore: [held] }" + mirror)
	require.Equal(t, first.spec.rules.Fingerprint(), second.spec.rules.Fingerprint())
}

func TestThePlanNamesTheKindsThatMayEndDecisions(t *testing.T) {
	t.Parallel()
	const text = `sink: sales
source: { kinds: { sold: { n: int64 } }, ignore: [sent] }
views: [{ table: numbers, kind: sold, key: { n: d.n } }]
`
	s, err := Parse("sales.yaml", []byte(text), Options{DB: "sqlite://" + t.TempDir() + "/sales.db"})
	require.NoError(t, err)
	client := waltztest.New(t, 1).Client()
	require.NoError(t, client.DeclareKinds(t.Context(), "sold", "sent", "held", "closed"))
	plan, err := s.PlanBuild(t.Context(), func() (*waltz.Client, error) { return client, nil }, BuildOptions{})
	require.NoError(t, err)
	require.Regexp(t, `the log names "closed", "held"$`, strings.Join(plan.Unchecked, "; "))
}
