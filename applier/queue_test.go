package applier

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

func TestSkippedAndDiscardedDataFillsTheQueue(t *testing.T) {
	t.Parallel()
	in := waltz.Batch{HighWaterMark: 99, Committed: 99}
	discards := map[waltz.ID]waltz.Committed{}
	for id := range waltz.ID(100) {
		c := waltz.Committed{ID: id, Header: 7, Data: make([]byte, 1000)}
		in.Transactions = append(in.Transactions, c)
		discards[id] = c
	}

	for _, rules := range []reading{{strict: true}, {discards: discards}} {
		o, err := Options{Name: "view", BatchBytesMax: 10_000}.filled()
		require.NoError(t, err)

		added, err := newQueue(o, newBatch(nil, rules), waltz.None).fill("view", in)

		require.NoError(t, err)
		require.Equal(t, 8, added)
	}
}

func TestBatchesFitTheMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(240 << 20))

	o, err := Options{Name: "view"}.filled()

	require.NoError(t, err)
	require.Equal(t, 1<<20, o.BatchBytesMax)
}
