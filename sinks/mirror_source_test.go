package sinks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// pricesOf returns a file with the mirror item, which has an ID and some columns.
func pricesOf(columns string) string {
	return `sink: prices
source: { changes: { format: debezium, missing: keep } }
errors: dead_letter
views: [{ table: item, mirror: true, key: [id], columns: { id: int64, ` + columns + " } }]\n"
}

func TestAMirrorStopsAtARenamedColumn(t *testing.T) {
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, debeziumEvent("c", "null", `{"id":1,"price":100}`))
		sell(log, debeziumEvent("c", "null", `{"id":2,"price":50}`))
		require.NoError(r, r.replace(log.Client(), r.parsed(pricesOf("price: int64?"))))

		sell(log, debeziumEvent("c", "null", `{"id":3,"net_price":70}`))
		sell(log, debeziumEvent("u", "null", `{"id":1,"net_price":250}`))
		require.Regexp(r, rules.CodeSource+".*column price", r.replace(log.Client(), r.parsed(pricesOf("price: int64?"))))
		require.Equal(r, "1 100, 2 50", r.ask("SELECT id, price FROM item ORDER BY id"))

		mended := r.parsed(pricesOf("price: { type: int64?, replace: { missing: null } }, net_price: int64?"))
		require.NoError(r, r.replace(log.Client(), mended))
		require.Equal(r, "1 250, 2 50, 3 70", r.ask("SELECT id, coalesce(net_price, price) FROM item ORDER BY id"))
		require.Empty(r, findings(r.T, mended, log.Client(), 1<<20))
	})
}

func TestAMirrorTellsAnAddedColumnFromADroppedOne(t *testing.T) {
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		prices := func() string { return r.ask("SELECT id, coalesce(price, 0) FROM item ORDER BY id") }
		s := r.parsed(pricesOf("price: int64?"))
		sell(log, debeziumEvent("c", "null", `{"id":1}`))
		sell(log, debeziumEvent("u", "null", `{"id":1}`))
		sell(log, debeziumEvent("u", "null", `{"id":1,"price":100}`))
		sell(log, debeziumEvent("u", "null", `{"id":2}`)) // it comes late, and the mirror lacks its row
		require.NoError(r, r.replace(log.Client(), s))
		require.Equal(r, "1 100, 2 0", prices())
		require.Empty(r, findings(r.T, s, log.Client(), 1<<20))

		sell(log, debeziumEvent("u", "null", `{"id":1}`))
		require.Regexp(r, rules.CodeSource+".*column price", r.replace(log.Client(), s))
		require.Equal(r, "1 100, 2 0", prices())
		require.False(r, r.planAndReplace(log, r.parsed(pricesOf("price: { type: int64?, replace: { missing: null } }"))).NeedsRebuild)
		require.Equal(r, "1 0, 2 0", prices())
	})
}

func TestAMirrorMergesOnlyShards(t *testing.T) {
	t.Parallel()
	public := debeziumEvent("c", "null", `{"id":1}`)
	for _, c := range []struct{ changes, mirror, want string }{
		{"debezium", "true", "would merge the tables public.item and archive.item"},
		{"{ format: debezium, shards: true }", "true", "^copy 1$"},
		{"{ format: debezium, table: [source.schema, source.table] }", "public.item", "^$"},
	} {
		e := mirrorOf(t, "changes: "+c.changes, "mirror: "+c.mirror+", columns: { id: int64 }").spec.rules.Evaluator()
		require.Equal(t, "copy 1", changesOf(e, public))
		require.Regexp(t, c.want, changesOf(e, strings.Replace(public, "public", "archive", 1)))
	}
}

func TestAMirrorSkipsNoChangeOfItsTableUnasked(t *testing.T) {
	t.Parallel()
	const view = "mirror: true, columns: { id: int64 }, kind: 2"
	change := debeziumEvent("d", `{"id":1}`, "null")
	e := mirrorOf(t, "changes: debezium", view).spec.rules.Evaluator()
	require.Empty(t, changesOf(e, `{"Customer":"1"}`))
	require.Contains(t, changesOf(e, change), "would skip a change of its table that has kind 1")
	require.Empty(t, changesOf(mirrorOf(t, "changes: debezium, ignore: [1]", view).spec.rules.Evaluator(), change))
}

func TestVerifyNamesWhatNoChangeHasHad(t *testing.T) {
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, debeziumEvent("c", "null", `{"id":1,"price":100}`))
		s := r.parsed(`sink: prices
source: { changes: { format: debezium, missing: erase } }
views:
  - { table: item, mirror: true, key: [id], columns: { id: int64, price: int64?, prize: int64? } }
  - { table: itme, mirror: true, key: [id], columns: { id: int64 } }`)
		require.NoError(r, r.replace(log.Client(), s))
		checks, err := s.Verify(r.Context(), log.Client(), 0)
		require.NoError(r, err)
		require.Regexp(r, "no event has had these fields.*: prize$", checks[1].Note)
		require.Contains(r, checks[2].Note, "no event has had this table")
	})
}
