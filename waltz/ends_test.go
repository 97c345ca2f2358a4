package waltz_test

import (
	"context"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// slowStorage counts its questions. Each takes a minute, as if stuck appends held all connections.
type slowStorage struct{ asked atomic.Int64 }

func (s *slowStorage) StoredEnds(ctx context.Context, _ map[waltz.Partition]string) (map[waltz.Partition]waltz.End, error) {
	s.asked.Add(1)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	<-ctx.Done()
	return nil, ctx.Err()
}

func TestTheOwnerIsAskedWhileTheStorageIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		storage := new(slowStorage)
		scheme := log.Scheme()
		scheme.Open = func(ctx context.Context, u *url.URL) (waltz.Transport, error) {
			transport, err := log.Scheme().Open(ctx, u)
			transport.Extension = storage
			return transport, err
		}
		client, err := waltz.Dial(t.Context(), waltztest.Address, waltz.Options{Schemes: []waltz.Scheme{scheme}})
		require.NoError(t, err)
		defer client.Close()
		id, err := client.Append(t.Context(), 0, waltz.Transaction{Data: []byte("x")})
		require.NoError(t, err)
		_, err = client.HighWaterMark(t.Context(), 0) // the storage is asked only after the owner has confirmed a stamp
		require.NoError(t, err)

		timeEnds := func() time.Duration {
			began := time.Now()
			ends, err := client.Ends(t.Context(), 0)
			require.NoError(t, err)
			require.Equal(t, id, ends[0].ID)
			synctest.Wait()
			return time.Since(began)
		}

		require.Equal(t, 250*time.Millisecond, timeEnds())
		require.Zero(t, timeEnds(), "the storage is not asked during the pause")

		// Further questions can't even begin while the first ones hang.
		for range 3 {
			time.Sleep(1100 * time.Millisecond)
			require.Equal(t, 250*time.Millisecond, timeEnds())
			require.Zero(t, timeEnds(), "each wait in vain begins a pause")
		}

		time.Sleep(2 * time.Minute)
		before := storage.asked.Load()
		timeEnds()
		require.Equal(t, before+1, storage.asked.Load(), "the storage is asked again after the pause")
	})
}
