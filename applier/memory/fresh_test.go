package memory_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/waltz"
)

// Each transaction opens an account. The view knows its balance without the tables, also after it
// has loaded another value for the first time.
func TestANewEntityIsNotLoaded(t *testing.T) {
	const opened = 100
	h := newHistory(10, 100)
	opens := func(c waltz.Committed) ([]memory.Change, error) {
		return []memory.Change{balances.Becomes(opened+int(c.ID), func(b int) int { return b + 7 }).FromZero()}, nil
	}
	v, err := memory.New(h, h, memory.Options{Changes: opens})
	require.NoError(t, err)
	run(t, v)
	require.NoError(t, v.WaitFor(t.Context(), 0, 9))
	_, err = balance(t, v, 0)
	require.NoError(t, err)
	b, err := balance(t, v, opened+3)
	require.NoError(t, err)
	require.Equal(t, 7, b)
	require.EqualValues(t, 1, v.Stats()[0].Read)
}
