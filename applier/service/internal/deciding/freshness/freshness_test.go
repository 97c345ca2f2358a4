package freshness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

func TestAsOf(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	var p Partition
	require.Zero(t, p.AsOf(7))
	p.Note(waltz.None, at(1))
	p.Note(waltz.None, at(2))
	require.Equal(t, at(2), p.AsOf(waltz.None))

	// A transaction every 10 ms, and each one is noted twice, and late.
	const last = 10_000
	for id := range waltz.ID(last + 1) {
		p.Note(id, at(10*int(id)+10))
		p.Note(id/2, at(10*int(id/2)+10))
	}
	require.Len(t, p.notes, notesMax)
	require.Zero(t, p.AsOf(100), "it is forgotten")
	for mark := last - 5000; mark <= last; mark += 77 {
		committed := at(10*mark + 10)
		require.WithinRange(t, p.AsOf(waltz.ID(mark)), committed.Add(-2*spacing), committed)
	}
	require.Equal(t, at(10*last+10), p.AsOf(last))
}
