package writerlock

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

// site is an archive whose lock is held by production, in virtual time.
type site struct {
	t          *testing.T
	store      backup.Store
	production *Lock
}

func withSite(t *testing.T, test func(*testing.T, site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := local.NewMemory()
		defer m.Close()
		s := site{t, objectstore.Folder(t.TempDir()), New(m, t.TempDir())}
		require.NoError(t, s.acquire(s.production))
		test(t, s)
	})
}

func (s site) acquire(l *Lock) error {
	return l.Acquire(s.t.Context(), s.store, func() error { return nil })
}

// clone returns a copy of production's folder at the same path of another machine.
func (s site) clone() *Lock {
	l := New(local.NewMemory(), s.production.dir)
	s.t.Cleanup(func() { l.metadata.Close() })
	l.mount = rand.Text()
	require.NoError(s.t, l.save(s.t.Context(), s.production.state))
	return l
}

// requireRefusedForGood starts a clone while production runs, and again after it has stopped.
func (s site) requireRefusedForGood(clone *Lock) {
	ctx, cancel := context.WithCancel(s.t.Context())
	kept := make(chan error, 1)
	go func() { kept <- s.production.Keep(ctx, s.store, func() {}) }()
	require.ErrorIs(s.t, s.acquire(clone), ErrOtherWriter)
	cancel()
	require.ErrorIs(s.t, <-kept, context.Canceled)
	require.NoError(s.t, s.production.Release(s.t.Context(), s.store))
	time.Sleep(time.Hour)
	require.ErrorIs(s.t, s.acquire(clone), ErrOtherWriter)
	require.NoError(s.t, s.acquire(s.production))
}

func TestASnapshotOfARunningWriterIsRefused(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		clone := s.clone()
		s.requireRefusedForGood(clone)
		require.NoError(t, s.store.Delete(t.Context(), objectName))
		require.ErrorIs(t, s.acquire(clone), ErrOtherWriter)
		require.NoError(t, s.acquire(s.production))
	})
}

type fullDisk struct{ metadata.Store }

func (fullDisk) Set(context.Context, string, []byte, metadata.Version) (metadata.Version, error) {
	return 0, errors.New("no space left")
}

func TestAFullDiskKeepsTheLock(t *testing.T) {
	withSite(t, func(_ *testing.T, s site) {
		s.production.metadata = fullDisk{s.production.metadata}
		s.requireRefusedForGood(s.clone())
	})
}

// crashing is a store whose writer dies before or after a write.
type crashing struct {
	backup.Store
	arrives bool
}

func (c crashing) Replace(ctx context.Context, name string, data []byte) error {
	if c.arrives {
		c.Store.Replace(ctx, name, data)
	}
	return errors.New("killed")
}

func TestARestartAfterACrashNeedsNoStep(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		for _, arrives := range []bool{false, true, true, false, false} {
			require.EqualError(t, s.production.renew(t.Context(), crashing{s.store, arrives}, true), "killed")
			s.production = s.clone()
		}
		require.NoError(t, s.acquire(s.production))
		require.NoError(t, s.production.Release(t.Context(), s.store))
		began := time.Now()
		require.NoError(t, s.acquire(s.clone()))
		require.Zero(t, time.Since(began), "nobody watches after a clean stop")
		require.Error(t, s.production.Guard(s.store).Create(t.Context(), "a", nil))
	})
}

func TestAnOlderCopyOfTheArchiveIsTaken(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		old, err := readEntry(t.Context(), s.store)
		require.NoError(t, err)
		require.NoError(t, s.production.Release(t.Context(), s.store))
		require.NoError(t, old.write(t.Context(), s.store))
		require.NoError(t, s.acquire(s.production))
	})
}

// delaying is a store whose writes time out, and can still arrive later.
type delaying struct {
	backup.Store
	late []byte
}

func (d *delaying) Replace(_ context.Context, _ string, data []byte) error {
	d.late = data
	return context.DeadlineExceeded
}

func TestALateWriteDoesNotLockOutItsWriter(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		for rotations := range 3 {
			slow := &delaying{Store: s.store}
			require.Error(t, s.production.renew(t.Context(), slow, true))
			for range rotations {
				require.NoError(t, s.acquire(s.production))
			}
			require.NoError(t, s.store.Replace(t.Context(), objectName, slow.late))
			require.NoError(t, s.acquire(s.production))
		}
	})
}

func TestAShortCommandAfterACrashDoesNotWait(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		restarted := s.clone()
		acquire := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			err := restarted.Acquire(ctx, s.store, func() error { return nil })
			require.NoError(t, ctx.Err())
			return err
		}
		require.Error(t, acquire())
		time.Sleep(3 * time.Minute)
		require.NoError(t, acquire())
	})
}
