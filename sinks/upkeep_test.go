package sinks

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTriggersOnViewsSurviveAPromotion(t *testing.T) {
	r := newReport(t, "sqlite://"+t.TempDir()+"/view.db")
	r.build(r.sink(1, plainSum))
	r.exec("CREATE TABLE wishes (shop text)",
		"CREATE TRIGGER a INSTEAD OF INSERT ON sales BEGIN INSERT INTO wishes VALUES (NEW.shop); END",
		"CREATE TRIGGER b INSTEAD OF DELETE ON Sales BEGIN INSERT INTO wishes VALUES (OLD.shop); END")
	require.NoError(t, r.build(r.sink(2, tenfold)).Promote(t.Context()))
	r.exec("INSERT INTO sales (shop) VALUES ('south')", "DELETE FROM sales")
	require.Equal(t, "south, north", r.ask("SELECT shop FROM wishes ORDER BY rowid"))
}

func TestRightsOnATableWithAColumnWithoutADefault(t *testing.T) {
	onServers(t, func(r report) {
		w := newWorkbench(r.T, r.db)
		s := r.sink(1, "set: { n: d.n }")
		w.ownTables(s, 1, nil)
		_, err := s.Rights(r.Context())
		require.NoError(r, err)
	})
}
