package viewread

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
)

func TestLookupsShareOnlyLaterBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l lookups
		batches := make(chan []string, 10)
		release := make(chan struct{})
		for _, key := range []string{"a", "b", "a", "c", "b"} {
			go l.do(t.Context(), key, nil, func(wanted map[string]*keyset.Lookup) map[string]*result {
				batches <- slices.Sorted(maps.Keys(wanted))
				<-release
				return nil
			})
			synctest.Wait()
		}
		require.Equal(t, []string{"a"}, <-batches)
		require.Equal(t, []string{"b", "c"}, <-batches, "a slow batch holds up no other key")
		<-time.After(time.Minute)
		require.Empty(t, batches, "equal lookups take one connection")
		close(release)
		require.Equal(t, []string{"a"}, <-batches)
		synctest.Wait()
		require.Empty(t, l.byKey)
	})
}
