package sinks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAnEventWithoutDataDeletesByItsKey(t *testing.T) {
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		log.Append(0, waltz.Transaction{Header: 1, Key: "a", Data: []byte(`{"zip":"01067"}`)})
		log.Append(0, waltz.Transaction{Header: 1, Key: "b", Data: []byte(`{"zip":"10115"}`)})
		log.Append(0, waltz.Transaction{Header: 2, Key: "a", Unseen: 2})
		require.NoError(r, r.replace(log.Client(), r.parsed(`sink: s
source: { kinds: { 1: { zip: text }, 2: {} } }
views: [{ table: t, key: { id: tx.key }, rules: [{ kind: 1, set: { zip: d.zip } }, { kind: 2, delete: true }] }]`)))
		require.Equal(r, "b 10115", r.ask("SELECT id, zip FROM t"))
	})
}

func TestTheManualsRecipeIgnoresALateEvent(t *testing.T) {
	recipe := listings(t, "tables.md", 1)[0]
	onAnyReport(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, `{"id":1,"version":3,"state":"sent"}`)
		sell(log, `{"id":1,"version":2,"state":"paid"}`)
		require.NoError(r, r.replace(log.Client(), r.parsed("sink: s\nsource: { record: { id: int64, version: int64, state: text } }\n"+recipe)))
		require.Equal(r, "1 3 sent", r.ask("SELECT id, version, state FROM orders"))
	})
}
