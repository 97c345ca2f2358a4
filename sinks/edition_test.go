package sinks

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const secondEdition = "edition: 2\n"

func (r report) parsed(text string) *Sink {
	r.Helper()
	s, err := Parse("sales.yaml", []byte(text), Options{DB: r.db})
	require.NoError(r, err)
	return s
}

func TestAddingTheEditionKeepsTheTablesAndIsolatesAFailingView(t *testing.T) {
	const text = `sink: sales
source: { record: { n: int64 } }
views: [{ table: numbers, key: { n: d.n } }]
derived: [{ view: sizes, materialized: true, sql: "SELECT abs(n) AS size FROM numbers" }]
`
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		var output strings.Builder
		for _, s := range []*Sink{r.parsed(secondEdition + text), r.parsed(text)} {
			v, err := s.Open(r.Context(), log.Client(), applier.Options{Logger: slog.New(slog.NewTextHandler(&output, nil))})
			require.NoError(r, err)
			require.NoError(r, v.Close())
		}
		require.Equal(r, 1, strings.Count(output.String(), "has edition 1"))
		require.Contains(r, output.String(), "a failing SELECT")

		sell(log, `{"n":-9223372036854775808}`)
		sell(log, `{"n":2}`)
		require.Error(r, r.replace(log.Client(), r.parsed(text)))
		require.Error(r, r.replace(log.Client(), r.parsed(secondEdition+text+"errors: { views: fail }")))
		require.False(r, r.planAndReplace(log, r.parsed(secondEdition+text)).NeedsRebuild)
		require.Equal(r, "2", r.ask("SELECT count(*) FROM numbers"))
	})
}

func TestAChoiceOfDecimalsIsADecimalInEditionTwo(t *testing.T) {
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
		require.True(r, r.planAndReplace(log, r.parsed(text)).EditionNeedsRebuild)
		require.Equal(r, "1, 2, 3", r.ask("SELECT id FROM item ORDER BY price"))
		second := r.parsed(secondEdition + text)
		if r.on("postgres") {
			r.exec("CREATE VIEW chart AS SELECT price FROM item")
			r.refusedByBoth(log, second, BuildOptions{Replace: true}, "chart")
			r.exec("DROP VIEW chart")
		}
		require.Contains(r, r.planAndReplace(log, second).Reason, "edition 2 changes the type of item.price")
		require.Equal(r, "2, 3, 1", r.ask("SELECT id FROM item ORDER BY price"))
	})
}

func TestEditionMistakes(t *testing.T) {
	t.Parallel()
	const mirror = "\nsink: s\nviews: [{ table: t, mirror: true, kind: changed, key: [id], columns: { id: int64 } }]"
	for head, want := range map[string]string{
		"edition: 3\nsource: { changes: { missing: keep } }":                    "s.yaml:1:10: SINK004 edition 3 is unknown",
		"edition: 0\nsource: { changes: true }":                                 "edition 0 is unknown",
		"edition: 2\nsource: { changes: true }":                                 "s.yaml:2:20: SINK003 changes must say",
		"edition: 2\nsource: { changes: debezium }":                             "s.yaml:2:20: SINK003 changes must say",
		"source: { changes: true, ignore: [held] }":                             "ignore needs edition: 2",
		"edition: 2\nsource: { changes: { missing: keep }, ignore: [changed] }": `a rule applies the kind "changed"`,
	} {
		_, err := Parse("s.yaml", []byte(head+mirror), Options{})
		require.ErrorContains(t, err, want)
	}
	r := report{T: t}
	first := r.parsed("source: { changes: true }" + mirror)
	second := r.parsed("edition: 2\nsource: { changes: { missing: erase }, ignore: [held] }" + mirror)
	require.Equal(t, first.spec.rules.Fingerprint(), second.spec.rules.Fingerprint())
}

func TestThePlanNamesTheKindsThatMayEndDecisions(t *testing.T) {
	t.Parallel()
	const text = secondEdition + `sink: sales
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
