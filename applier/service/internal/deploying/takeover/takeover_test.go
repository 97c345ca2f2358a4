package takeover

import (
	"context"
	"errors"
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
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/applier/service/internal/running/owner"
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
	leaves  bool   // partition 1 goes away while the tables catch up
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
	if p == 1 && s.away {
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

func (s *site) Served(context.Context) (bool, error) { return s.served, nil }
func (*site) Transient(error) bool                   { return false }

func (s *site) WaitFor(ctx context.Context, p waltz.Partition, _ waltz.ID) error {
	if p == 1 && s.leaves {
		s.away = true
		<-ctx.Done()
		return ctx.Err()
	}
	if s.waiting != nil {
		s.waiting()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits++
	return nil
}

// instance has an owner that takes the steps of this package.
type instance struct {
	*owner.Owner
	*Fences
	owner.Instance
	check func(takesOver bool) error
	ended chan error
}

func (s *site) instance(number int, building bool) *instance {
	return s.opened(number, building).run()
}

func (s *site) opened(number int, building bool) *instance {
	terms := fence.Terms{Number: number, Version: number}
	f := NewFences(Options{
		Service: "shop", Program: terms, Partitions: len(s.log), Tables: s,
		Records: func(viewstate.Store) fence.Fetcher { return s }, Lost: func() error { return nil },
	})
	start := lifecycle.Start{Terms: terms, Building: building, CatchUpFirst: true}
	steps := &Steps{Start: start, Fences: f, Log: s, Tables: s, Logger: slog.New(slog.DiscardHandler)}

	in := &instance{Owner: owner.New(s.t.Context()), Fences: f, check: func(bool) error { return nil }, ended: make(chan error, 1)}
	in.Instance = owner.Instance{
		Start:      start,
		FenceMoved: f.Changed(), Draining: make(chan struct{}), Logger: steps.Logger, Notify: func(_, _ lifecycle.Status) {},
		Facts: func() lifecycle.Facts {
			standing, records := f.Standing()
			return lifecycle.Facts{Standing: standing, Records: records, IndexesReady: true}
		},
		Do: func(ctx context.Context, step lifecycle.Step, takesOver bool) error {
			switch step {
			case lifecycle.CatchUp:
				return steps.CatchUp(ctx)
			case lifecycle.ReachAll:
				return steps.ReachAll(ctx)
			case lifecycle.Check:
				return in.check(takesOver)
			case lifecycle.Qualify:
				return steps.Qualify(ctx)
			case lifecycle.Raise:
				return steps.Raise(ctx)
			}
			return nil
		},
	}
	return in
}

func (in *instance) run() *instance {
	go func() { in.ended <- in.Run(in.Life(), in.Instance) }()
	return in
}

// current returns the status after all records of the fence.
func (in *instance) current(t *testing.T) lifecycle.Status {
	require.NoError(t, in.Refresh(t.Context()))
	status, err := in.Current(t.Context())
	require.NoError(t, err)
	synctest.Wait()
	return status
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
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		old := s.instance(0, false)
		require.NoError(t, old.Await(t.Context()))

		failed := make(chan error)
		for range 4 {
			go func() { failed <- s.instance(1, false).Await(t.Context()) }()
		}
		for range 4 {
			require.NoError(t, <-failed)
		}
		require.NoError(t, old.Admit(1), "it has not seen the record")
		require.Equal(t, lifecycle.Fenced, old.current(t).State)

		s.moveTo(0)
		require.Equal(t, lifecycle.Active, old.current(t).State)

		restarted := s.instance(1, false)
		require.NoError(t, restarted.Await(t.Context()))
		require.ErrorContains(t, restarted.Admit(0), "--to 1; to take over with it, set Options.Fence to 2")
		require.Len(t, s.all(0), 2)
		require.Len(t, s.all(1), 2)
	})
}

func TestANewVersionWithDeadLettersFencesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.moveTo(0)
		s.open = 1
		require.NoError(t, s.instance(0, true).Await(t.Context()), "without a fence, it may decide")
		synctest.Wait()

		next := s.instance(1, true)
		require.ErrorContains(t, next.Await(t.Context()), "has not served yet")
		require.Equal(t, []waltz.ID{0, 0}, s.counted)
		require.Len(t, s.all(0), 1)
		require.False(t, s.served)

		s.unnamed = true
		require.ErrorContains(t, next.Await(t.Context()), "is applying its last dead letters")

		s.open = 0
		require.NoError(t, next.current(t).Reason)
		s.open = 1
		require.NoError(t, s.instance(1, true).current(t).Reason, "another instance has served")
	})
}

// The old version keeps committing while the new one catches up.
func TestALongCatchUpIsRepeatedBeforeTheFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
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
			f := s.opened(0, false).Fences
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
		in := s.opened(0, false)
		var restored bool
		var active context.Context
		in.Jobs = []owner.Job{{In: lifecycle.Active, Run: func(ctx context.Context) error {
			active = ctx
			restored = in.Restored()
			return nil
		}}}
		in.run()

		move := func(numbers ...int) (reacts bool) {
			for _, n := range numbers {
				s.moveTo(n)
			}
			return in.current(t).Reacts
		}

		require.True(t, move() && !restored && active.Err() == nil)
		require.True(t, move(1, 0) && restored && active.Err() == nil, "the owner never sees the instance fenced")
		require.True(t, !move(2) && active.Err() != nil)
		require.True(t, move(0) && restored && active.Err() == nil)
	})
}

func TestTheFenceWaitsForRunAndForTheChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		in := s.opened(1, false)
		var filled atomic.Bool
		in.check = func(takesOver bool) error {
			assert.True(t, takesOver)
			if filled.Load() {
				return nil
			}
			return lifecycle.Waiting("filling")
		}

		filled.Store(true)
		decided := make(chan error, 1)
		go func() { decided <- in.Await(t.Context()) }()
		synctest.Wait()
		require.Empty(t, s.all(0))

		filled.Store(false)
		require.EqualError(t, in.run().current(t).Reason, "filling")
		require.Empty(t, s.all(0))

		filled.Store(true)
		require.NoError(t, <-decided)
		require.Len(t, s.all(1), 1)
	})
}

func refuseRelease(bool) error { return &model.Stop{Text: "wrong release"} }

func TestAnInstanceThatCannotServeFencesNobody(t *testing.T) {
	closed := make(chan struct{})
	close(closed)

	for want, prepare := range map[string]func(*site, *instance){
		"partition 1":   func(s *site, _ *instance) { s.away = true },
		"shutting down": func(_ *site, in *instance) { in.Draining = closed },
		"wrong release": func(_ *site, in *instance) { in.check = refuseRelease },
	} {
		s := newSite(t)
		in := s.opened(1, true)
		prepare(s, in)

		refusal := in.run().Await(t.Context())
		in.Stop()

		require.Error(t, refusal, want)
		require.ErrorContains(t, errors.Join(refusal, <-in.ended), want)
		require.Empty(t, s.all(0), want)
		require.False(t, s.served, want)
	}
}

func TestARefusalIsNotLoggedAsARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		var logged strings.Builder
		in := s.opened(1, false)
		in.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		in.check = refuseRelease

		require.EqualError(t, <-in.run().ended, "wrong release")
		require.Empty(t, logged.String())
	})
}

func TestAPartitionThatLeavesDuringTheCatchUpHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.moveTo(0)
		s.leaves = true
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		require.NoError(t, s.instance(0, false).Await(ctx))
	})
}
