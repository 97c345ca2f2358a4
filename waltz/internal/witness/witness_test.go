package witness

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
)

func at(id txn.ID, stamp txn.SessionID) txn.Point { return txn.Point{ID: id, Stamp: stamp} }

func TestAWholeSessionIsLost(t *testing.T) {
	var w Partition
	w.Seed(at(3, 10))
	require.True(t, w.See(at(9, 30)))
	require.True(t, w.See(at(6, 20)), "the new history has a lower stamp")
	require.Equal(t, at(6, 30), w.PointOf(6))
	require.Equal(t, at(9, 30), w.PointOf(12))
	w.Refused(at(12, 30))

	points, kept := w.Points(), []txn.ID{3, txn.None, 6}
	lost := w.Compare(points, kept)
	require.Equal(t, at(9, 30), lost)
	w.See(at(10, 30))
	lost = w.Compare(points, kept)
	require.Equal(t, txn.None, lost.ID, "late messages repeat no loss")
	for _, want := range []txn.Point{at(3, 10), at(5, 30), at(6, 20), at(7, 30), at(12, 30)} {
		require.Equal(t, want, w.PointOf(want.ID))
	}

	for n := range 100 {
		w.See(at(txn.ID(20+n), txn.SessionID(100+n)))
	}
	require.Len(t, w.Points(), txn.PointsMax)
	require.Equal(t, at(7, 30), w.PointOf(7), "a loss is forgotten last")
	require.Zero(t, testing.AllocsPerRun(10, func() { w.See(w.PointOf(119)) }))
}
