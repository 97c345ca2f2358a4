package txcontext_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func writes(id uint64) waltz.Lock {
	return waltz.Lock{LockID: account.ID(id), Mode: waltz.LockWrite}
}

func TestRunCommitsWhatExecuteBuilt(t *testing.T) {
	w := newWorld()
	r := w.runner(t, txcontext.Options{})
	c := deposit(1, 100)
	c.Key = "k"
	c.Request = c.Key
	res, err := r.Run(t.Context(), c)
	require.NoError(t, err)
	event := &waltz.Committed{Header: 7, Data: []byte(`{"1":100}`), DataLen: 9, Key: "k"}
	require.Equal(t, txcontext.Result{ID: 0, Event: event, Attempts: 1, Mark: waltz.None}, res)
	appended := w.mu.log[0]
	require.Equal(t, account.ID(1).Append(), appended.Locks[0])
	appended.Locks = nil
	require.Equal(t, waltz.Transaction{Header: 7, Data: event.Data, Key: "k"}, appended)
}

// Another transaction wins and changes the decision. So Execute must run again, on a
// snapshot that shows the winner (I5).
func TestConflictExecutesOnNewSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so the timer fires only when Run waits
		w := newWorld()
		w.commit(t, move{1: 100}, writes(1))
		r := w.runner(t, txcontext.Options{})
		attempts := 0
		c := withdraw(1, 60)
		execute := c.Execute
		c.Execute = func(ctx context.Context, s snapshot, b *txcontext.Builder) error {
			if attempts++; attempts == 1 {
				w.suspend()
				id := w.commit(t, move{1: -60}, writes(1))
				time.AfterFunc(time.Millisecond, func() { w.show(id) })
			}
			return execute(ctx, s, b)
		}
		_, err := r.Run(t.Context(), c)
		require.ErrorIs(t, err, errOverdraft)
		declined, is := errors.AsType[*txcontext.DeclinedError](err)
		require.True(t, is)
		require.Equal(t, waltz.ID(1), declined.Mark)
		require.Equal(t, 2, attempts)
		require.Contains(t, w.mu.waits, waltz.ID(1), "waited for the transaction that won")
	})
}

func TestKeyCommitsOnce(t *testing.T) {
	w := newWorld()
	r := w.runner(t, txcontext.Options{})
	c := deposit(1, 100)
	c.Key = "row 1"
	c.Request = c.Key
	first, err := r.Run(t.Context(), c)
	require.NoError(t, err)
	again, err := r.Run(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, txcontext.Result{ID: first.ID, AlreadyDone: true, Event: again.Event, Mark: 0}, again)
	require.Equal(t, first.Event.Data, again.Event.Data)
	require.Len(t, w.mu.log, 1)
}

// A second process has an old view, which does not show the key. The key's lock must
// refuse its transaction.
func TestKeyCommitsOnceThoughViewIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so the timer fires only when Run waits
		w := newWorld()
		r := w.runner(t, txcontext.Options{})
		w.suspend()
		c := deposit(1, 100)
		c.Key = "row 1"
		c.Request = c.Key
		first, err := r.Run(t.Context(), c)
		require.NoError(t, err)
		timer := time.AfterFunc(time.Millisecond, func() { w.show(first.ID) })
		defer timer.Stop()
		again, err := r.Run(t.Context(), c)
		require.NoError(t, err)
		require.True(t, again.AlreadyDone)
		require.Equal(t, 1, again.Attempts)
		require.Len(t, w.mu.log, 1)
	})
}

func TestDeclineIsNotBasedOnAnOldView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so the timer fires only when Run waits
		w := newWorld()
		r := w.runner(t, txcontext.Options{})
		w.suspend()
		id := w.commit(t, move{1: 100}, writes(1)) // the view does not show it yet
		_, err := r.Run(t.Context(), withdraw(1, 60), txcontext.DeclineAtOnce())
		require.ErrorIs(t, err, errOverdraft, "true of the view, though not of the log")

		timer := time.AfterFunc(time.Millisecond, func() { w.show(id) })
		defer timer.Stop()
		res, err := r.Run(t.Context(), withdraw(1, 60))
		require.NoError(t, err)
		require.Equal(t, id, res.Mark)
		require.Equal(t, 2, res.Attempts)
		w.show(res.ID)
		_, err = r.Run(t.Context(), withdraw(1, 60))
		require.ErrorIs(t, err, errOverdraft, "true of the log, too")
	})
}

func TestDeclineOnEmptyLog(t *testing.T) {
	w := newWorld()
	_, err := w.runner(t, txcontext.Options{}).Run(t.Context(), withdraw(1, 1))
	require.ErrorIs(t, err, errOverdraft)
	require.Empty(t, w.mu.waits)
}

// If the log can't be asked, nobody knows whether the decline is right.
func TestDeclineWithoutTheLog(t *testing.T) {
	w := newWorld()
	ctx, cancel := context.WithCancel(t.Context())
	w.end = func() error { cancel(); return waltz.ErrUnavailable }
	_, err := w.runner(t, txcontext.Options{}).Run(ctx, withdraw(1, 1))
	require.Equal(t, txcontext.NotDone, txcontext.OutcomeOf(err))
	require.ErrorContains(t, err, "check that the view is up to date")
}

func TestWaitAppliedReadsOwnWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so the timer fires only when Run waits
		w := newWorld()
		r := w.runner(t, txcontext.Options{})
		w.suspend()
		shown := false
		w.answer = func(id waltz.ID, err error) error {
			time.AfterFunc(time.Millisecond, func() { shown = true; w.show(id) })
			return err
		}
		_, err := r.Run(t.Context(), deposit(1, 1), txcontext.WaitApplied())
		require.NoError(t, err)
		require.True(t, shown)
	})
}

func TestWaitAppliedTellsThatItCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		r := w.runner(t, txcontext.Options{})
		w.suspend()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		res, err := r.Run(ctx, deposit(1, 1), txcontext.WaitApplied())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		notApplied, is := errors.AsType[*txcontext.NotAppliedError](err)
		require.True(t, is)
		require.Equal(t, waltz.ID(0), notApplied.ID)
		require.Equal(t, waltz.ID(0), res.ID)
	})
}

func TestStaleIsNotAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so the timer fires only when Run waits
		w := newWorld()
		r := w.runner(t, txcontext.Options{AttemptsMax: 1})
		w.suspend()
		id := w.commit(t, move{1: 100}, writes(1))
		w.floor = func(mark waltz.ID) (waltz.ID, bool) { return id, mark < id }
		timer := time.AfterFunc(time.Millisecond, func() { w.show(id) })
		defer timer.Stop()
		res, err := r.Run(t.Context(), deposit(2, 1))
		require.NoError(t, err)
		require.Equal(t, 1, res.Attempts)
		require.Equal(t, []waltz.ID{id}, w.mu.waits)
	})
}

// conflicting refuses every append because of a transaction that the view shows at
// once.
func conflicting(t *testing.T, w *world, times int) {
	w.answer = func(_ waltz.ID, err error) error {
		if times == 0 {
			return err
		}
		times--
		return &waltz.LockConflictError{TransactionID: w.mu.shown}
	}
}

// restless is a view that has a newer state each time after Execute was called.
type restless struct {
	*world
	executed int
}

func (r *restless) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, snapshot, txcontext.State) error) error {
	for {
		before := r.executed
		if err := r.world.Snapshot(ctx, p, key, read); r.executed == before {
			return err
		}
	}
}

// Executions count, too, if the view has asked for them.
func TestAttemptsMaxOnARestlessView(t *testing.T) {
	view := &restless{world: newWorld()}
	r, err := txcontext.NewRunner(view.world, view, txcontext.Options{AttemptsMax: 3})
	require.NoError(t, err)
	defer r.Close()
	_, err = r.Run(t.Context(), txcontext.Work[snapshot]{Execute: func(ctx context.Context, _ snapshot, _ *txcontext.Builder) error {
		view.executed++
		require.LessOrEqual(t, view.executed, 3)
		return errOverdraft
	}})
	require.ErrorIs(t, err, txcontext.ErrAttempts)
	expired, is := errors.AsType[*txcontext.ExpiredError](err)
	require.True(t, is)
	require.Equal(t, 3, expired.Attempts)
}

func TestAttemptsMax(t *testing.T) {
	for _, tc := range []struct {
		name  string
		o     txcontext.Options
		loses int
		want  int // attempts when it expires, 0 when it commits
	}{
		{"used up", txcontext.Options{AttemptsMax: 3}, 9, 3},
		{"enough", txcontext.Options{AttemptsMax: 3}, 2, 0},
		{"without bound", txcontext.Options{AttemptsMax: -1}, 300, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				conflicting(t, w, tc.loses)
				res, err := w.runner(t, tc.o).Run(t.Context(), deposit(1, 1))
				if tc.want == 0 {
					require.NoError(t, err)
					require.Equal(t, tc.loses+1, res.Attempts)
					return
				}
				require.ErrorIs(t, err, txcontext.ErrAttempts)
				expired, is := errors.AsType[*txcontext.ExpiredError](err)
				require.True(t, is)
				require.Equal(t, tc.want, expired.Attempts)
				_, is = errors.AsType[*waltz.LockConflictError](err)
				require.True(t, is, "the last conflict is kept")
			})
		})
	}
}

// After the first lock conflict, the run tries again at once. Later it pauses, longer
// each time.
func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		conflicting(t, w, 20)
		var waited []time.Duration
		r := w.runner(t, txcontext.Options{
			BackoffMin: time.Millisecond, BackoffMax: 16 * time.Millisecond,
			Hooks: txcontext.Hooks{Retried: func(_ waltz.Partition, _ error, d time.Duration) { waited = append(waited, d) }},
		})
		_, err := r.Run(t.Context(), deposit(1, 1))
		require.NoError(t, err)
		require.Len(t, waited, 20)
		require.Zero(t, waited[0])
		bound := time.Millisecond
		for _, d := range waited[1:] {
			require.Less(t, d, bound)
			bound = min(2*bound, 16*time.Millisecond)
		}
	})
}

// The context ends while Execute is running, but Execute returns an error of its own.
func TestErrorOfExecuteAfterTheContextEnded(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	own := errors.New("no such warehouse")
	c := deposit(1, 1)
	c.Execute = func(context.Context, snapshot, *txcontext.Builder) error {
		cancel()
		return own
	}
	_, err := newWorld().runner(t, txcontext.Options{}).Run(ctx, c)
	require.ErrorIs(t, err, own)
	require.ErrorIs(t, err, context.Canceled)
}

func TestDeadlineWhileWaitingForTheView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		r := w.runner(t, txcontext.Options{})
		w.suspend()
		w.commit(t, move{1: 1}, writes(1))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		c := withdraw(1, 0)
		_, err := r.Run(ctx, c)
		expired, is := errors.AsType[*txcontext.ExpiredError](err)
		require.True(t, is, "%v", err)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, &waltz.LockConflictError{TransactionID: 0}, expired.Last)
	})
}

func TestUnknown(t *testing.T) {
	unknown := &waltz.UnknownError{Err: errors.New("connection is gone")}
	for _, tc := range []struct {
		name    string
		resolve []error // Resolve's answers in turn, then the truth
		check   func(t *testing.T, res txcontext.Result, err error)
	}{
		{"resolved as committed", nil, func(t *testing.T, res txcontext.Result, err error) {
			require.NoError(t, err)
			require.Equal(t, 1, res.Attempts)
		}},
		{"resolved later", []error{unknown, waltz.ErrUnavailable, unknown}, func(t *testing.T, res txcontext.Result, err error) {
			require.NoError(t, err)
			require.Equal(t, waltz.ID(0), res.ID)
		}},
		{"resolved as rejected", []error{fmt.Errorf("append: %w", waltz.ErrTooLarge)}, func(t *testing.T, _ txcontext.Result, err error) {
			require.ErrorIs(t, err, waltz.ErrTooLarge)
		}},
		{"resolved as conflict", []error{&waltz.LockConflictError{TransactionID: 0}}, func(t *testing.T, res txcontext.Result, err error) {
			require.NoError(t, err)
			require.Equal(t, 2, res.Attempts)
		}},
		{"cannot be resolved", []error{&waltz.UnknownError{Err: waltz.ErrClosed}}, func(t *testing.T, res txcontext.Result, err error) {
			require.ErrorIs(t, err, unknown)
			require.Equal(t, waltz.None, res.ID)
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				first := true
				w.answer = func(_ waltz.ID, err error) error {
					if first {
						first = false
						return unknown
					}
					return err
				}
				w.resolve = func(u *waltz.UnknownError) error {
					require.Same(t, unknown, u)
					if len(tc.resolve) == 0 {
						return nil
					}
					err := tc.resolve[0]
					tc.resolve = tc.resolve[1:]
					return err
				}
				res, err := w.runner(t, txcontext.Options{}).Run(t.Context(), deposit(1, 1))
				tc.check(t, res, err)
			})
		})
	}
}

func TestUnknownWhenContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.gate = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := w.runner(t, txcontext.Options{}).Run(ctx, deposit(1, 1))
		_, is := errors.AsType[*waltz.UnknownError](err)
		require.True(t, is, "%v", err)
	})
}

func TestFailures(t *testing.T) {
	broken := errors.New("broken")
	for _, tc := range []struct {
		name string
		ex   func(context.Context, snapshot, *txcontext.Builder) error
		want error
	}{
		{"execute fails", func(context.Context, snapshot, *txcontext.Builder) error { return broken }, broken},
		{"execute puts nothing", func(context.Context, snapshot, *txcontext.Builder) error { return nil }, txcontext.ErrNothingPut},
		{"declines in a wrapped error", func(context.Context, snapshot, *txcontext.Builder) error {
			return fmt.Errorf("check: %w", txcontext.Decline(broken))
		}, broken},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld()
			_, err := w.runner(t, txcontext.Options{}).Run(t.Context(), txcontext.Work[snapshot]{Execute: tc.ex})
			require.ErrorIs(t, err, tc.want)
			require.Zero(t, w.mu.appends)
		})
	}
}

func TestOptionsReportAllMistakes(t *testing.T) {
	_, err := txcontext.NewRunner(newWorld(), newWorld(), txcontext.Options{InFlightMax: -1, AttemptsMax: -2, BackoffMin: 2, BackoffMax: 1})
	for _, field := range []string{"InFlightMax", "AttemptsMax", "BackoffMax"} {
		require.ErrorContains(t, err, field)
	}
}

func TestARunExecutesAgainAfterAMigration(t *testing.T) {
	w := newWorld()
	runner := w.runner(t, txcontext.Options{AttemptsMax: 1})
	failing := func(times int) txcontext.Work[snapshot] {
		work := deposit(2, 1)
		execute := work.Execute
		work.Execute = func(ctx context.Context, s snapshot, b *txcontext.Builder) error {
			if times--; times >= 0 {
				return txcontext.ErrSchemaChanged
			}
			return execute(ctx, s, b)
		}
		return work
	}

	res, err := runner.Run(t.Context(), failing(3))
	require.NoError(t, err)
	require.Equal(t, 1, res.Attempts)

	_, err = runner.Run(t.Context(), failing(1000))
	require.ErrorIs(t, err, txcontext.ErrSchemaChanged)
	require.Equal(t, txcontext.NotDone, txcontext.OutcomeOf(err))
}
