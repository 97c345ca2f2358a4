package replication_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// counter counts warnings, and log lines of all levels by their messages.
type counter struct {
	warnings atomic.Int64
	said     sync.Map // of *atomic.Int64
}

func (c *counter) of(message string) int64 {
	n, _ := c.said.LoadOrStore(message, new(atomic.Int64))
	return n.(*atomic.Int64).Load()
}

func (c *counter) Enabled(context.Context, slog.Level) bool { return true }
func (c *counter) WithAttrs([]slog.Attr) slog.Handler       { return c }
func (c *counter) WithGroup(string) slog.Handler            { return c }
func (c *counter) Handle(_ context.Context, r slog.Record) error {
	n, _ := c.said.LoadOrStore(r.Message, new(atomic.Int64))
	n.(*atomic.Int64).Add(1)
	if r.Level >= slog.LevelWarn {
		c.warnings.Add(1)
	}
	return nil
}

// readOnly is metadata that can be read but not written, like metadata on a full disk.
type readOnly struct {
	metadata.Store
	refuse  atomic.Bool
	refused atomic.Int64
}

func (r *readOnly) Set(ctx context.Context, key string, value []byte, v metadata.Version) (metadata.Version, error) {
	if r.refuse.Load() {
		r.refused.Add(1)
		return 0, errors.New("no space left")
	}
	return r.Store.Set(ctx, key, value, v)
}

// Another session has taken over, and this one has not heard of it. It does not confirm,
// and ends.
func TestFencedSessionDoesNotConfirm(t *testing.T) {
	c := newCluster(t, 3)
	c.config.Metadata, c.config.ConfirmEvery = deaf{c.meta}, time.Hour
	old := c.open()
	c.append(old, 0, 0)
	c.waitCommitted(0)
	require.NoError(t, old.Confirm(t.Context()))
	s := c.open()
	c.append(s, 1, 5)
	require.ErrorIs(t, old.Confirm(t.Context()), session.ErrFenced)
	require.ErrorIs(t, ended(t, old), session.ErrFenced)
	require.NoError(t, s.Confirm(t.Context()))
}

// An idle session finds out without a call of Confirm.
func TestFencedSessionEndsThoughIdle(t *testing.T) {
	c := newCluster(t, 3)
	c.config.Metadata, c.config.ConfirmEvery = deaf{c.meta}, 5*time.Millisecond
	old := c.open()
	c.open()
	require.ErrorIs(t, ended(t, old), session.ErrFenced)
}

// Idle sessions ask at the same moment, whenever they were opened.
func TestIdleSessionsAskTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := make(chan time.Time, 10)
		for range 5 {
			c := newCluster(t, 1)
			c.open()
			s := c.storages["s1"]
			s.set(func() { s.confirmed = func() { asked <- time.Now() } })
			time.Sleep(150 * time.Millisecond)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		require.Len(t, asked, 5)
		for first := <-asked; len(asked) > 0; {
			require.Equal(t, first, <-asked)
		}
	})
}

// A replica that was restarted comes back even if nobody appends.
func TestIdleSessionBringsReplicasBack(t *testing.T) {
	c := newCluster(t, 3)
	c.config.ConfirmEvery = 5 * time.Millisecond
	s := c.open()
	c.count(s)
	c.append(s, 0, 0)
	c.waitCommitted(0)
	back := c.storages["s2"]
	before := 0
	back.set(func() { before = back.opens })
	back.restart()
	require.Eventually(t, func() (opened bool) {
		back.set(func() { opened = back.opens > before })
		return opened && replica(s, "s2").Counts
	}, patience, time.Millisecond)
}

// A session that can't reach a majority does not confirm, until it can.
func TestConfirmWaitsForAMajority(t *testing.T) {
	c := newCluster(t, 3)
	c.config.LostMax = time.Hour
	s := c.open()
	c.count(s)
	c.append(s, 0, 0)
	c.waitCommitted(0)
	for _, name := range []string{"s1", "s2"} {
		c.storages[name].set(func() { c.storages[name].down = errBroke })
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, s.Confirm(ctx), context.DeadlineExceeded)
	c.storages["s1"].restart()
	require.NoError(t, s.Confirm(t.Context()))
}

// A replica that M does not record does not count. It may have forgotten its promises
// (rule 5).
func TestOnlyWhoCountsConfirms(t *testing.T) {
	c := newCluster(t, 3)
	meta := &readOnly{Store: c.meta}
	c.config.Metadata, c.config.LostMax = meta, time.Hour
	s := c.open()
	c.count(s)
	c.append(s, 0, 0)
	c.waitCommitted(0)
	c.equal(0, "s1", "s2", "s3")
	require.Eventually(t, func() bool { return replica(s, "s3").Counts }, patience, time.Millisecond)
	meta.refuse.Store(true)
	c.storages["s2"].set(func() { c.storages["s2"].down = errBroke })
	c.append(s, 1, 1)
	c.waitCommitted(1)
	c.storages["s3"].wipe(777)
	c.append(s, 2, 2)
	require.Eventually(t, func() bool { return replica(s, "s3").Last >= 1 }, patience, time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, s.Confirm(ctx), context.DeadlineExceeded)
	meta.refuse.Store(false)
	require.NoError(t, s.Confirm(t.Context()))
}

// Concurrent callers share a round.
func TestConfirmIsShared(t *testing.T) {
	c := newCluster(t, 3)
	c.config.ConfirmEvery = time.Hour
	s := c.open()
	hung := make(chan struct{})
	for _, st := range c.storages {
		st.set(func() { st.hung = hung })
	}
	const callers = 100
	var done sync.WaitGroup
	for range callers {
		done.Go(func() { require.NoError(t, s.Confirm(context.Background())) })
	}
	<-time.After(10 * time.Millisecond) // so that most of them wait; the test also passes if not
	close(hung)
	done.Wait()
	for name, st := range c.storages {
		st.set(func() { require.Less(t, st.confirms, callers/2, name) })
	}
}

// A commit also confirms if its records were appended after the call. It does not if they
// were appended before.
func TestCommitConfirms(t *testing.T) {
	c := newCluster(t, 3)
	s := c.open()
	c.count(s)
	hung := make(chan struct{})
	defer close(hung)
	for _, st := range c.storages {
		st.set(func() { st.hung, st.held = hung, true })
	}
	c.append(s, 0, 0)
	confirmed := make(chan error, 1)
	go func() { confirmed <- s.Confirm(context.Background()) }()
	require.Eventually(t, func() bool { return s.Stats().Confirming }, patience, time.Millisecond)
	for _, st := range c.storages {
		st.release()
	}
	c.waitCommitted(0)
	select {
	case <-confirmed:
		require.FailNow(t, "confirmed by what was sent before")
	case <-time.After(10 * time.Millisecond):
	}
	c.append(s, 1, 1)
	require.NoError(t, <-confirmed)
	require.NoError(t, s.Err())
}
