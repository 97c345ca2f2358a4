package memory_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// manyKeys are tables that count what is read of their keys.
type manyKeys struct {
	*history
	keys          int
	read, lookups atomic.Int64
}

func (m *manyKeys) EachKey(ctx context.Context, _ waltz.Partition, each func(string)) error {
	for n := 0; n < m.keys && ctx.Err() == nil; n++ {
		m.read.Add(1)
		each(fmt.Sprint("old-", n))
	}
	return ctx.Err()
}

func (m *manyKeys) Snapshot(ctx context.Context, _ waltz.Partition, key string, read func(context.Context, tables, txcontext.State) error) error {
	if key != "" {
		m.lookups.Add(1)
	}
	return read(ctx, tables{}, txcontext.State{Mark: waltz.ID(m.fed.Load()), Done: waltz.None})
}

func TestKeysAreReadWhenLookupsHaveCostAsMuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &manyKeys{history: newHistory(0, 1), keys: 20_000}
		v, err := memory.New(m.history, m, memory.Options{Changes: changes})
		require.NoError(t, err)
		run(t, v)
		synctest.Wait()
		require.Less(t, m.read.Load(), int64(2000), "at the start")

		for n := range 1000 {
			err := v.Snapshot(t.Context(), 0, fmt.Sprint("new-", n), func(context.Context, *memory.Reads[tables], txcontext.State) error { return nil })
			require.NoError(t, err)
			synctest.Wait()
		}
		require.Less(t, m.lookups.Load(), int64(300), "the filter answers the others")
		require.Less(t, m.read.Load(), int64(3*m.keys))
	})
}
