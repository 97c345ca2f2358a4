package cluster_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/waltz"
)

// An owner is frozen during the seal, with appends in flight.
func TestSealEndsTheLogAtWhatWritersAreTold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w := &team{c: cluster.New(t, cluster.Options{Partitions: 3, Storage: cluster.Small}), t: t}
		w.Team = w.c.Team(names...)
		c := w.Dial("a")
		told := make([]waltz.ID, 3)
		var writers sync.WaitGroup
		defer writers.Wait()
		for p := range told {
			writers.Go(func() {
				for {
					id, err := c.Append(ctx, waltz.Partition(p), waltz.Transaction{})
					if err != nil {
						assert.ErrorIs(t, err, waltz.ErrSealed)
						assert.NotErrorAs(t, err, new(*waltz.UnknownError))
						return
					}
					told[p] = id
					time.Sleep(appendEvery)
				}
			})
		}
		time.Sleep(3 * time.Second)
		frozen := w.owners()[0]
		links := append(w.inbound(frozen), w.outbound(frozen)...)
		each(links, (*cluster.Link).Hold)
		time.Sleep(2 * appendEvery)
		ends, err := c.Seal(ctx)
		each(links, (*cluster.Link).Mend)
		require.NoError(t, err)
		writers.Wait()
		require.Equal(t, ends, told)

		time.Sleep(10 * time.Second)
		for p := range waltz.Partition(3) {
			_, err := w.Dial(frozen).Append(ctx, p, waltz.Transaction{})
			require.ErrorIs(t, err, waltz.ErrSealed)
		}
		require.NoError(t, c.Unseal(ctx))
		for p, end := range ends {
			id, err := c.Append(ctx, waltz.Partition(p), waltz.Transaction{})
			require.NoError(t, err)
			require.Equal(t, end+1, id)
		}
	})
}
