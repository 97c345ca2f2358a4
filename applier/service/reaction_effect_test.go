package service_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestEffectMayReturnAPointer(t *testing.T) {
	post := postOffice{reply: func(_ context.Context, l lent) (any, error) {
		if l.Book == "nil" {
			return (*announced)(nil), nil
		}
		return &announced{l.Book}, nil
	}}
	b := service.NewSandbox(withLibrary(post.effect())...)
	require.NoError(t, b.Given(lent{"nil"}, lent{"a"}))
	got, err := b.Advance(0)
	require.NoError(t, err)
	require.Equal(t, []any{announced{"a"}}, got)

	s := onSQLite(t, 1).clocked()
	r := s.start(withLibrary(post.effect())...)
	r.put(lent{"nil"}, lent{"a"})
	s.outcomes("announce", 2)
	require.Equal(t, []string{"a"}, r.rows(1, `SELECT id FROM loans WHERE announced`))
}

func TestHeldInstanceLeavesItsTasksToOthers(t *testing.T) {
	s := onSQLite(t, 2).clocked()
	var idle, post postOffice
	held := s.with(func(o *service.Options) { o.HoldReactions = true }).start(withLibrary(idle.effect())...)
	all, once := books(0, 6)
	held.put(all...)
	require.True(t, held.Stats().Reactions[0].Held)
	require.Contains(t, held.logged(), "reactions are held")

	r := s.start(withLibrary(post.effect())...)
	s.outcomes("announce", 6)
	require.Equal(t, once, post.calls())
	require.Empty(t, idle.calls())
	require.False(t, r.Stats().Reactions[0].Held)
}

func TestHungCallsAreReportedAndLeaveTheLaneToOthers(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	answer := make(chan struct{})
	hanging := postOffice{reply: func(context.Context, lent) (any, error) { <-answer; return nil, nil }}
	r := s.start(withLibrary(hanging.effect().With(service.ReactionOptions{Timeout: time.Millisecond, Concurrency: 2}))...)
	r.put(lent{"a"}, lent{"b"}, lent{"c"})
	soon(t, "both calls hang", func() bool { return len(s.logged("waltz.aside:")) == 2 })
	require.Equal(t, 2, r.Stats().Reactions[0].Hung)
	require.Contains(t, r.logged(), "a reaction has stopped in this instance")

	var post postOffice
	other := s.start(withLibrary(post.effect())...)
	s.outcomes("announce", 1)
	require.NoError(t, other.stop())
	close(answer)
	r.put(lent{"d"})
	s.outcomes("announce", 4)
	require.Zero(t, r.Stats().Reactions[0].Hung)
}

// The log decides which key a task has, and not the instance that runs it.
func TestTaskKeepsItsKeyInEveryInstance(t *testing.T) {
	s := onSQLite(t, 2).clocked()
	post := postOffice{reply: func(context.Context, lent) (any, error) { return nil, errors.New("down") }}
	events := withLibrary(post.effect().With(service.ReactionOptions{BackoffMin: time.Hour}))
	lend := func(r *running, book string) {
		_, err := r.Decide(t.Context(), "lend "+book, func(d *service.Decision) error { return d.Put(lent{book}) })
		require.NoError(t, err)
	}
	called := func(n int, books ...string) {
		for _, book := range books {
			soon(t, "calls for "+book, func() bool { return post.calls()[book] >= n })
		}
	}

	first := s.start(events...)
	lend(first, "a")
	lend(first, "b")
	called(1, "a", "b")
	second := s.start(events...)
	lend(second, "c")
	lend(second, "d")
	second.put(lent{"without a key"})
	all := []string{"a", "b", "c", "d", "without a key"}
	called(1, all...)
	require.NoError(t, first.stop())
	require.NoError(t, second.stop())
	// Either instance may have had a lane. So now each database has one alone, which makes all calls again.
	for _, site := range []site{s, s.emptied()} {
		before := post.calls()
		alone := site.start(events...)
		for _, book := range all {
			called(before[book]+1, book)
		}
		require.NoError(t, alone.stop())
	}

	distinct := map[string]bool{}
	for _, keys := range post.keys {
		for _, key := range keys {
			distinct[key] = true
		}
	}
	require.Len(t, distinct, len(all), "%v", post.keys)

	unrelated := onSQLite(t, 2).clocked().start(events...)
	earlier := post.calls()["c"]
	lend(unrelated, "c")
	called(earlier+1, "c")
	require.NoError(t, unrelated.stop())
	require.False(t, distinct[post.keys["c"][earlier]], "another log has other keys")
}

func TestRetryAfterInASandbox(t *testing.T) {
	var keys []string
	busy := service.Effect("announce", func(_ context.Context, key string, _ lent) (any, error) {
		keys = append(keys, key)
		return nil, service.RetryAfter(time.Hour, nil)
	})
	b := service.NewSandbox(withLibrary(busy.With(service.ReactionOptions{Attempts: 3}))...)
	require.NoError(t, b.Given(lent{"a"}))

	_, err := b.Advance(time.Hour - time.Second)
	require.NoError(t, err)
	require.Len(t, keys, 1)

	_, err = b.Advance(time.Second)
	require.NoError(t, err)
	require.Equal(t, []string{keys[0], keys[0]}, keys)

	_, err = b.Advance(24 * time.Hour)
	require.ErrorContains(t, err, "has asked for a later attempt")
	require.Len(t, keys, 3)
}
