package writerlock

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

type fakeDatabase struct{ lineage, run, endpoint string }

func (d fakeDatabase) Identify(context.Context) (string, string, error) { return d.lineage, d.run, nil }
func (d fakeDatabase) Endpoint() string                                 { return d.endpoint }

func TestOnlyADatabaseAndItsSuccessorsWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		store := objectstore.Folder(t.TempDir())
		_, err := backup.OpenWriter(ctx, store, backup.Manifest{ClusterKey: "key", Partitions: 1})
		require.NoError(t, err)
		m := local.NewMemory()
		defer m.Close()
		copyOf := func() metadata.Store {
			copied := local.NewMemory()
			t.Cleanup(func() { copied.Close() })
			data, _, _ := m.Get(ctx, databaseKey)
			_, err := copied.Set(ctx, databaseKey, data, metadata.Absent)
			require.NoError(t, err)
			return copied
		}
		instance := func(m metadata.Store, lineage, run, endpoint string) *DatabaseLock {
			l := &DatabaseLock{Database: fakeDatabase{lineage, run, endpoint}, Metadata: m}
			require.NoError(t, l.Introduce(ctx))
			return l
		}
		acquire := func(l *DatabaseLock) error { return l.Acquire(ctx, store, func() error { return nil }) }

		for i := range 3 * endpointsMax {
			instance(m, "a", "1", fmt.Sprint("gone", i))
		}
		pooled := instance(m, "a", "1", "pooler")
		direct := instance(m, "a", "1", "db")
		require.NoError(t, acquire(direct))
		running, stop := context.WithCancel(ctx)
		go direct.Keep(running, store, func() {})
		time.Sleep(time.Minute + time.Second)
		began := time.Now()
		require.NoError(t, acquire(pooled))
		require.Zero(t, time.Since(began), "a takeover does not wait")
		e, _ := readEntry(ctx, store)
		require.Len(t, e.Endpoints, endpointsMax)

		twin := instance(copyOf(), "a", "2", "db")
		require.ErrorIs(t, acquire(twin), ErrOtherWriter)
		stop()
		for _, clone := range []*DatabaseLock{twin, instance(copyOf(), "a", "3", "staging"), instance(copyOf(), "b", "1", "db")} {
			require.ErrorIs(t, acquire(clone), ErrOtherWriter, "%v, while production is down", clone.Database)
		}

		err = instance(copyOf(), "b", "1", "db").Acquire(ctx, store, func() error { return backup.ErrOtherHistory })
		require.ErrorIs(t, err, backup.ErrOtherHistory)
		require.NotContains(t, err.Error(), "--writer", "an assignment would not help")

		promoted := instance(copyOf(), "a", "4", "pooler")
		require.ErrorIs(t, promoted.Acquire(ctx, store, func() error { return backup.ErrOtherHistory }), backup.ErrOtherHistory)
		require.NoError(t, direct.Guard(store).Create(ctx, "a", nil))
		require.NoError(t, acquire(promoted))
		require.Error(t, direct.Guard(store).Create(ctx, "b", nil))

		_, token, _ := strings.Cut(acquire(twin).Error(), "--writer ")
		require.NoError(t, Assign(ctx, store, token))
		require.NoError(t, acquire(twin))
		require.ErrorIs(t, promoted.Keep(ctx, store, func() {}), ErrOtherWriter)
		require.NoError(t, acquire(instance(twin.Metadata, "a", "5", "db")), "it has restarted")
	})
}
