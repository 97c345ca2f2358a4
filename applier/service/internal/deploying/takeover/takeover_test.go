package takeover

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// site is a log with two partitions, and tables that have all of it.
type site struct {
	t    *testing.T
	view model.View

	mu      sync.Mutex
	log     [2][]waltz.Committed
	stale   int        // the next snapshots that claim to have nothing
	open    int        // dead letters
	counted []waltz.ID // the ends up to which they were last counted
	served  bool
	waits   int    // calls of WaitFor
	waiting func() // is called by each of them; may be nil
	away    bool   // partition 1 does not answer
	unnamed bool   // the dead letters are gone when they are listed
}

func newSite(t *testing.T) *site {
	return &site{t: t, view: modeltest.SQLite(t,
		`CREATE TABLE waltz_high_water_marks AS SELECT 'shop' name, 1 version, column1 "partition", column1 number FROM (VALUES (0), (1))`,
		`CREATE TABLE waltz_keys (number, business_key, transaction_id)`)}
}

func (s *site) all(p waltz.Partition) []waltz.Committed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log[p]
}

func (s *site) Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error) {
	end, err := s.HighWaterMark(ctx, p)
	return waltz.Bounds{HighWaterMark: end}, err
}

func (s *site) HighWaterMark(_ context.Context, p waltz.Partition) (waltz.ID, error) {
	if s.away && p == 1 {
		return waltz.None, waltz.ErrUnavailable
	}
	return waltz.ID(len(s.all(p)) - 1), nil
}

func (s *site) Append(ctx context.Context, p waltz.Partition, tx waltz.Transaction) (waltz.ID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.log[p], func(c waltz.Committed) bool { return c.Key == tx.Key }); i >= 0 {
		return waltz.None, &waltz.LockConflictError{Partition: p, TransactionID: waltz.ID(i)}
	}
	id := waltz.ID(len(s.log[p]))
	s.log[p] = append(s.log[p], waltz.Committed{Partition: p, ID: id, Header: tx.Header, Key: tx.Key, Data: tx.Data})
	return id, s.view.SQL.Exec(ctx, `INSERT INTO waltz_keys VALUES (?, ?, ?)`, int(p), tx.Key, int(id))
}

func (s *site) Fetch(_ context.Context, p waltz.Partition, ids []waltz.ID) (all []waltz.Committed, _ error) {
	for _, id := range ids {
		all = append(all, s.all(p)[id])
	}
	return all, nil
}

func (s *site) Snapshot(ctx context.Context, p waltz.Partition, _ string, read func(context.Context, model.View, txcontext.State) error) error {
	if s.stale > 0 {
		s.stale--
		return nil
	}
	return read(ctx, s.view, txcontext.State{Mark: waltz.ID(len(s.all(p)) - 1)})
}

func (s *site) OpenLetters(_ context.Context, ends []waltz.ID, _ int) ([]applier.Letter, int, error) {
	s.counted = ends
	if s.unnamed {
		return nil, s.open, nil
	}
	return make([]applier.Letter, s.open), s.open, nil
}

func (s *site) MarkServed(context.Context) error {
	s.served = true
	return nil
}

func (s *site) AwaitIndexes(context.Context) error { return nil }

func (s *site) Served(context.Context) (bool, error) { return s.served, nil }
func (*site) Transient(error) bool                   { return false }

func (s *site) WaitFor(context.Context, waltz.Partition, waltz.ID) error {
	if s.waiting != nil {
		s.waiting()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits++
	return nil
}

// instance returns a controller that may take over without a call of Run.
func (s *site) instance(number int, building bool) *Controller {
	c := s.opened(number, building)
	close(c.running)
	return c
}

func (s *site) opened(number int, building bool) *Controller {
	f := NewFences("shop", fence.Terms{Number: number, Version: number}, func(viewstate.Store) fence.Fetcher { return s }, len(s.log))
	f.ReadFrom(s)
	return New(Options{Fences: f, Log: s, Tables: s, Logger: slog.New(slog.DiscardHandler), Life: s.t.Context(), Building: building})
}

// moveTo moves the fence in all partitions, as an operator does.
func (s *site) moveTo(number int) {
	for p := range waltz.Partition(len(s.log)) {
		h := &fence.History{Service: "shop"}
		for _, c := range s.all(p) {
			h = h.With(&c)
		}
		_, err := s.Append(s.t.Context(), p, h.Next(fence.Terms{Number: number, Version: number}, waltz.None))
		require.NoError(s.t, err)
	}
}

func TestInstancesRaiseTheFenceOnce(t *testing.T) {
	s := newSite(t)
	old := s.instance(0, false)
	failed := make(chan error)
	for range 4 {
		go func() { failed <- s.instance(1, false).Await(t.Context()) }()
	}
	for range 4 {
		require.NoError(t, <-failed)
	}
	require.NoError(t, old.Admit(1), "it has not seen the record")
	require.ErrorIs(t, old.Check(t.Context(), []waltz.ID{0, 0}), ErrFenced)

	s.moveTo(0)
	require.True(t, old.Readmitted(t.Context(), 1))
	restarted := s.instance(1, false)
	require.NoError(t, restarted.Await(t.Context()))
	require.ErrorContains(t, restarted.Admit(0), "--to 1; to take over with it, set Options.Fence to 2")
	require.Len(t, s.all(0), 2)
	require.Len(t, s.all(1), 2)
}

func TestANewVersionWithDeadLettersFencesNobody(t *testing.T) {
	s := newSite(t)
	s.moveTo(0)
	s.open = 1
	require.NoError(t, s.instance(0, true).Await(t.Context()), "without a fence, it may decide")
	next := s.instance(1, true)
	require.ErrorContains(t, next.Await(t.Context()), "has not served yet")
	require.Equal(t, []waltz.ID{0, 0}, s.counted)
	require.Len(t, s.all(0), 1)
	require.False(t, s.served)

	s.unnamed = true
	require.ErrorContains(t, next.Await(t.Context()), "is applying its last dead letters")

	s.open = 0
	require.NoError(t, next.Check(t.Context(), []waltz.ID{0, 0}))
	s.open = 1
	require.NoError(t, s.instance(1, true).Check(t.Context(), []waltz.ID{1, 1}), "another instance has served")
}

// The old version keeps committing while the new one catches up.
func TestALongCatchUpIsRepeatedBeforeTheFence(t *testing.T) {
	s := newSite(t)
	synctest.Test(t, func(t *testing.T) {
		commit := func(key string) {
			_, err := s.Append(t.Context(), 0, waltz.Transaction{Key: key})
			assert.NoError(t, err)
		}
		commit("first")
		rounds := []time.Duration{time.Hour, time.Minute}
		s.waiting = func() {
			if len(rounds) > 0 {
				time.Sleep(rounds[0])
				commit(rounds[0].String())
				rounds = rounds[1:]
			}
		}
		require.NoError(t, s.instance(1, true).Await(t.Context()))
		require.Equal(t, []waltz.ID{2, waltz.None}, s.counted)
	})
}

func TestObserveAsksTheTablesAboutWhatItHasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for n := range 4 {
			s.moveTo(n + 1)
		}
		for _, order := range [][]int{{0, 1, 2, 3}, {2, 3, 0}} {
			s.stale = 2
			f := s.instance(0, false).Fences
			for _, id := range order {
				terms, err := f.Observe(t.Context(), &s.log[0][id])
				require.NoError(t, err)
				require.Equal(t, id, terms.Number)
			}
			require.Equal(t, order[0] == 0, s.stale == 2, "the tables are asked only after a gap")
			require.Zero(t, s.waits, "the applier calls Observe, so a wait for the applier is a deadlock")
		}
	})
}

func TestRunFollowsTheFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		c := s.opened(0, false)
		var paused, restored bool
		var active context.Context
		busy := make(chan struct{})
		go c.Run(t.Context(), Hooks{
			Pause: func(is bool) { paused = is },
			Active: func(ctx context.Context, is bool) {
				active = ctx
				restored = is
				<-busy
			},
		})
		move := func(numbers ...int) {
			for _, n := range numbers {
				s.moveTo(n)
			}
			end := waltz.ID(len(s.all(0)) - 1)
			require.NoError(t, c.learn(t.Context(), []waltz.ID{end, end}))
			synctest.Wait()
		}
		move()
		require.False(t, paused || restored || active.Err() != nil)
		move(1, 0) // Run is busy, and never sees the instance fenced
		close(busy)
		move()
		require.True(t, restored && !paused && active.Err() == nil)
		move(2)
		require.True(t, paused && active.Err() != nil)
		move(0)
		require.True(t, restored && !paused && active.Err() == nil)
	})
}

func TestTheFenceWaitsForRunAndForTheChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		c := s.opened(1, false)
		var filled atomic.Bool
		c.Checks = []Check{func(_ context.Context, raises bool) error {
			assert.True(t, raises)
			if filled.Load() {
				return nil
			}
			return NotReady("filling")
		}}
		filled.Store(true)
		decided := make(chan error, 1)
		go func() { decided <- c.Await(t.Context()) }()
		synctest.Wait()
		require.Empty(t, s.all(0))

		filled.Store(false)
		go c.Run(t.Context(), Hooks{Pause: func(bool) {}, Active: func(context.Context, bool) {}})
		synctest.Wait()
		require.EqualError(t, c.Check(t.Context(), []waltz.ID{waltz.None, waltz.None}), "filling")
		require.Empty(t, s.all(0))

		filled.Store(true)
		require.NoError(t, <-decided)
		require.Len(t, s.all(1), 1)
	})
}

func TestAnInstanceThatCannotServeFencesNobody(t *testing.T) {
	for want, prepare := range map[string]func(*site, *Controller){
		"partition 1":   func(s *site, _ *Controller) { s.away = true },
		"shutting down": func(_ *site, c *Controller) { c.Retire() },
		"wrong release": func(_ *site, c *Controller) {
			c.Stop = func(reason *model.Stop) error { return reason }
			c.Checks = []Check{func(context.Context, bool) error { return &model.Stop{Text: "wrong release"} }}
		},
	} {
		s := newSite(t)
		c := s.instance(1, true)
		prepare(s, c)
		require.ErrorContains(t, c.Await(t.Context()), want)
		require.Empty(t, s.all(0), want)
		require.False(t, s.served, want)
	}
}

func TestARefusalIsNotLoggedAsARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		c := newSite(t).opened(1, false)
		c.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		c.Stop = func(reason *model.Stop) error { return reason }
		c.Checks = []Check{func(context.Context, bool) error { return &model.Stop{Text: "wrong release"} }}
		go c.Run(t.Context(), Hooks{Pause: func(bool) {}})
		synctest.Wait()
		require.Empty(t, logged.String())
	})
}
