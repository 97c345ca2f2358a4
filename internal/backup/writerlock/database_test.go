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
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

type fakeDatabase struct {
	identity.Database
	facts identity.Facts
	store metadata.Store
}

func (d fakeDatabase) Identify(ctx context.Context) (identity.Facts, []byte, int64, error) {
	data, version, _ := d.store.Get(ctx, identity.Key)
	if data == nil {
		version = metadata.Absent
	}
	d.facts.Now = time.Now()
	return d.facts, data, int64(version), nil
}

const endpointsMax = 8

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
			data, _, _ := m.Get(ctx, identity.Key)
			_, err := copied.Set(ctx, identity.Key, data, metadata.Absent)
			require.NoError(t, err)
			return copied
		}
		instance := func(m metadata.Store, lineage, run, endpoint string) *DatabaseLock {
			db := fakeDatabase{facts: identity.Facts{System: lineage, Run: run, Endpoint: endpoint}, store: m}
			keeper := identity.New(db, m, run == "staging")
			_, err := keeper.Check(ctx, identity.Witness{})
			require.NoError(t, err)
			return &DatabaseLock{Identity: keeper, Metadata: m}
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

		require.ErrorIs(t, Assign(ctx, store, "token"), ErrOtherWriter, "while production runs")
		twin := instance(copyOf(), "a", "2", "db")
		require.ErrorIs(t, acquire(twin), ErrOtherWriter)
		stop()
		for _, clone := range []*DatabaseLock{twin, instance(copyOf(), "a", "3", "staging"), instance(copyOf(), "b", "1", "db")} {
			require.ErrorIs(t, acquire(clone), ErrOtherWriter, "%v, while production is down", clone.Identity.Database)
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
		running, stop = context.WithTimeout(ctx, time.Hour)
		go twin.Keep(running, store, func() {})
		time.Sleep(time.Second)
		require.ErrorIs(t, promoted.Keep(running, store, func() {}), ErrOtherWriter)
		stop()
		require.NoError(t, acquire(instance(twin.Metadata, "a", "5", "db")), "it has restarted")

		staging := instance(copyOf(), "a", "staging", "db")
		require.ErrorIs(t, acquire(staging), ErrOtherWriter, "even at production's endpoint")
		_, err = staging.Identity.Promote(ctx)
		require.ErrorContains(t, err, "environment=staging")

		blue, green := instance(copyOf(), "c", "7", "blue"), instance(copyOf(), "d", "8", "green")
		for _, moved := range []*DatabaseLock{blue, green} {
			time.Sleep(time.Second)
			_, err = moved.Identity.Promote(ctx)
			require.NoError(t, err)
			require.NoError(t, acquire(moved))
		}
		require.ErrorIs(t, acquire(blue), ErrOtherWriter, "the later promotion wins")
	})
}

func TestARestoreInPlaceWritesOnlyAfterItsPromotion(t *testing.T) {
	for _, restored := range []identity.Facts{{Run: "1", Timeline: 1, Tables: "reloaded"}, {Run: "2", Timeline: 2, Tables: "first"}} {
		synctest.Test(t, func(t *testing.T) {
			store := objectstore.Folder(t.TempDir())
			m := local.NewMemory()
			defer m.Close()
			keeper := func(f identity.Facts) *identity.Keeper {
				return identity.New(fakeDatabase{facts: f, store: m}, m, false)
			}
			acquire := func(f identity.Facts) error {
				lock := &DatabaseLock{Identity: keeper(f), Metadata: m}
				_, err := lock.Identity.Check(t.Context(), identity.Witness{Policy: identity.Hold})
				require.NoError(t, err)
				return lock.Acquire(t.Context(), store, func() error { return nil })
			}
			require.NoError(t, acquire(identity.Facts{Run: "1", Timeline: 1, Tables: "first"}))

			require.ErrorIs(t, acquire(restored), ErrOtherWriter)

			_, err := keeper(restored).Promote(t.Context())
			require.NoError(t, err)
			require.NoError(t, acquire(restored))
		})
	}
}
