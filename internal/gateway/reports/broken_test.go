package reports_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestABrokenViewIsAnError(t *testing.T) {
	t.Parallel()
	const file = `
sink: sales
source: { kinds: { sold: { Item: text } } }
views: [{ table: totals, kind: sold, key: { item: d.Item }, count: n }]
derived:
  - { view: kept, materialized: true, sql: "SELECT json_extract(item, '$') AS x, count(*) AS n FROM totals GROUP BY 1" }
  - { view: computed, sql: "SELECT json_extract(item, '$') AS x FROM totals" }
errors: { views: mark_broken }`
	sink, err := sinks.Parse("sales.yaml", []byte(file), sinks.Options{DB: sqliteFile(t)})
	require.NoError(t, err)
	log := waltztest.New(t, 1)
	s := &shop{t, log.Client(), sink}
	s.run()
	a := s.serve(reports.Options{})
	log.Append(0, waltz.Transaction{Header: sold.Header, Data: []byte(`{"Item":"tea"}`)})
	a.get(totals + "?after=0:0")
	for _, path := range []string{"kept", "kept?where.n=1&after=0:0", "computed"} {
		a.refused(reports.Path+"/sales/"+path, "409 broken", "its SELECT fails")
	}
	a.refused(reports.Path+"/sales/kept?for=decision", "409 not-for-decisions", "broken")
}

func TestRowsThatAreKnownToBeWrongServeNoDecision(t *testing.T) {
	t.Parallel()
	client := waltztest.New(t, 1).Client()
	s := newShop(t, client, sqliteFile(t))
	stop := s.run()
	a := s.serve(reports.Options{})
	a.get(totals + "?after=" + s.sell("tea", 1))
	stop()
	verify := func(change string) {
		require.NoError(t, sqldb.Exec(t.Context(), s.sink.DB(), "UPDATE totals__v1 SET pieces = pieces "+change))
		_, err := s.sink.Verify(t.Context(), client, 0)
		require.NoError(t, err)
	}

	verify("+ 1")
	a.refused(totals+"?for=decision", "503 unavailable", "a verification has found wrong rows")
	a.get(totals)

	verify("- 1")
	a.get(totals + "?for=decision")
}
