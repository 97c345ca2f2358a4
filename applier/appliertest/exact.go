package appliertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func (s *suite[Tx, S]) comesLate() {
	s.post(0, 500)
	late := &faulty[Tx, S]{Database: s.connect()}
	entered, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	late.set(func(_ *driver.Step[Tx], apply func() error) error {
		once.Do(func() {
			close(entered)
			<-release
		})
		return apply()
	})
	second := s.openOn(late, s.options()).start()
	<-entered
	first := s.open(s.options()).start()
	first.reach()
	first.stop()
	close(release)
	s.eventually("the late instance sees that everything is applied", func() bool { return second.Status()[0].Lost == 1 })
	end := s.post(0, 5)
	second.wait(0, end)
	// WaitFor may see the mark in the database before the instance has counted its batch.
	s.eventually("the late instance counts what it has applied", func() bool { return second.Status()[0].Applied >= 5 })
	status := second.Status()[0]
	require.Equal(s, uint64(500), status.Already+status.Applied-5, "its batch was applied already")
	require.Equal(s, uint64(5), status.Applied)
	s.exact()
}

// several runs n instances at the same time under load.
func (s *suite[Tx, S]) several(n int, o applier.Options) []*instance[Tx, S] {
	o.BatchTransactionsMax = 20
	var all []*instance[Tx, S]
	for range n {
		all = append(all, s.open(o).start())
	}
	for range 30 {
		s.post(0, 40)
		s.post(1, 40)
		for _, i := range all[:1] {
			i.reach()
		}
	}
	for _, i := range all {
		i.reach()
	}
	s.exact()
	return all
}

func (s *suite[Tx, S]) race() {
	var applied uint64
	for _, i := range s.several(2, s.options()) {
		for _, st := range i.Status() {
			applied += st.Applied
			require.NotEqual(s, applier.StateStopped, st.State)
		}
	}
	require.Equal(s, uint64(2400), applied, "each transaction was applied by one of them")
}

func (s *suite[Tx, S]) fenced() {
	o := s.options()
	o.Mode = applier.ModeLease
	frozen, thaw := make(chan struct{}), make(chan struct{})
	var once sync.Once
	slow := o
	slow.Hooks.Applied = func(waltz.Partition, int, waltz.ID, time.Duration) { // stops its partition, like SIGSTOP
		once.Do(func() {
			close(frozen)
			<-thaw
		})
	}
	s.log = NewLog("log-1", 1)
	a := s.open(slow).start()
	s.post(0, 10)
	<-frozen
	b := s.open(o).start()
	end := s.post(0, 10)
	b.wait(0, end)
	epoch := b.Status()[0].Epoch
	require.Positive(s, epoch)
	close(thaw)
	s.eventually("the one that was stopped stands by", func() bool { return a.Status()[0].State == applier.StateStandingBy })
	end = s.post(0, 10)
	a.wait(0, end)
	// Another instance may get a lease at any time, but each transaction is applied
	// only once. The counters may lag behind the database for a moment.
	s.eventually("30 are counted", func() bool { return a.Status()[0].Applied+b.Status()[0].Applied == 30 })
	s.exact()
}

// leaseOutlastsBatches: batches take longer than a lease lasts. The instance must
// still keep the lease.
func (s *suite[Tx, S]) leaseOutlastsBatches() {
	s.log = NewLog("log-1", 1)
	o := s.options()
	o.Mode, o.LeaseDuration, o.BatchTransactionsMax = applier.ModeLease, 500*time.Millisecond, 1
	began := make(chan struct{}, 4)
	s.post(0, cap(began))
	a := s.open(o, applier.On(posted, func(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
		began <- struct{}{}
		<-time.After(o.LeaseDuration * 5 / 4)
		return s.apply(ctx, tx, r)
	})).start()
	<-began
	b := s.open(o).start()
	a.reach()
	s.eventually("all are counted", func() bool { return a.Status()[0].Applied+b.Status()[0].Applied == uint64(cap(began)) })
	require.Zero(s, b.Status()[0].Applied)
	require.Zero(s, b.Status()[0].Retries, "waiting is not trouble")
	s.exact()
}

// leaseOfTheFuture: an instance took its lease while the database's clock was ahead,
// and then died. Another instance must get the lease.
func (s *suite[Tx, S]) leaseOfTheFuture() {
	s.log = NewLog("log-1", 1)
	o := s.options()
	o.Mode = applier.ModeLease
	i, db := s.open(o), s.connect()
	rows, err := db.Rows(s.Context(), o.Name)
	require.NoError(s, err)
	_, mine, err := db.Acquire(s.Context(), rows[0].Ref, "dead", 24*time.Hour)
	require.NoError(s, err)
	require.True(s, mine)
	require.NoError(s, db.Close())
	i.start().wait(0, s.post(0, 5))
	s.exact()
}

func (s *suite[Tx, S]) leasePasses() {
	s.log = NewLog("log-1", 1)
	o := s.options()
	o.Mode = applier.ModeLease
	a := s.open(o).start()
	a.wait(0, s.post(0, 10))
	b := s.open(o).start()
	s.eventually("one has the lease, the other stands by", func() bool { return b.Status()[0].State == applier.StateStandingBy })
	a.stop()
	b.wait(0, s.post(0, 10))
	// The wait can end before b has counted them, because it also reads the database.
	s.eventually("10 are counted", func() bool { return b.Status()[0].Applied == 10 })
	s.exact()
}

// setBack simulates a failover to a standby that lacks the last commits. Nothing is
// appended afterwards, and the view must become right again.
func (s *suite[Tx, S]) setBack() {
	for _, mode := range []applier.Mode{applier.ModeRace, applier.ModeLease} {
		s.log = NewLog("log-1", 1)
		o := s.options()
		o.Name, o.Mode, o.Internal.LettersEvery = fmt.Sprintf("mode-%d", mode), mode, 10*time.Millisecond
		i := s.open(o).start()
		i.wait(0, s.post(0, 10))
		s.exec("DELETE FROM entries")
		s.exec("UPDATE accounts SET balance = 0")
		s.exec("UPDATE waltz_high_water_marks SET high_water_mark = -1")
		s.eventually("it begins again", func() bool { return s.count("SELECT count(*) FROM entries") == 10 })
		i.stop()
		s.exec("DELETE FROM entries")
		s.exec("UPDATE accounts SET balance = 0")
	}
}

func (s *suite[Tx, S]) unknownOutcome() {
	s.log = NewLog("log-1", 1)
	db := &faulty[Tx, S]{Database: s.connect()}
	i := s.openOn(db, s.options()).start()
	i.wait(0, s.post(0, 3))
	var lies atomic.Int32
	db.set(func(_ *driver.Step[Tx], apply func() error) error {
		switch lies.Add(1) {
		case 1: // the answer is lost
			return errors.Join(apply(), trouble(applier.ClassUnknown))
		case 2: // the request is lost
			return trouble(applier.ClassUnknown)
		}
		return apply()
	})
	i.wait(0, s.post(0, 1))
	s.exact()
	i.wait(0, s.post(0, 1))
	s.exact()
	require.Equal(s, uint64(2), i.Status()[0].Retries)
	i.awaitApplied(5)
}

func (s *suite[Tx, S]) gap() {
	o := s.options()
	o.UnknownHeaders = applier.StopUnknown // so the feed must not leave out anything
	s.post(0, 10)
	s.log.LeaveOut(0, 7)
	err := s.open(o).start().stopped()
	require.ErrorIs(s, err, applier.ErrGap)
	require.ErrorContains(s, err, "view bank: partition 0 has a gap in its feed: transaction 8 came instead of 7")
	require.LessOrEqual(s, s.mark(0), waltz.ID(6))
	s.exact()
}

// gapBesideOmitted: the feed may leave out some transactions, but also leaves out
// another one. The view must notice.
func (s *suite[Tx, S]) gapBesideOmitted() {
	s.post(0, 5)
	s.log.Append(0, waltz.Transaction{Header: unhandled})
	s.post(0, 5)
	s.log.LeaveOut(0, 7)
	err := s.open(s.options()).start().stopped()
	require.ErrorIs(s, err, applier.ErrGap)
	require.ErrorContains(s, err, "1 are missing")
	require.Less(s, s.mark(0), waltz.ID(7))
	s.exact()
}

// diverged: the log loses its end, and grows past the view's mark again.
func (s *suite[Tx, S]) diverged() {
	s.log.Append(0, waltz.Transaction{Header: unhandled})
	i := s.open(s.options()).start()
	i.wait(0, s.post(0, 9))
	i.stop()
	s.log.LoseEnd(0, 5)
	s.post(0, 10)
	for range 2 {
		err := s.refused()
		require.ErrorContains(s, err, "transaction 9 of the log is another one now")
		require.Equal(s, waltz.ID(9), s.mark(0))
	}
	s.exec("UPDATE waltz_high_water_marks SET stamp = 0") // a mark of an older release
	i = s.open(s.options()).start()
	i.reach()
	i.stop()
	s.rebuild()
}

// refused opens a view that has transactions that the log has lost. Nobody may decide on it,
// before Run or after it. refused returns the error of Run.
func (s *suite[Tx, S]) refused() error {
	i := s.open(s.options())
	showsNothing := func() {
		require.ErrorIs(s, i.Snapshot(s.Context(), 0, "", func(context.Context, S, txcontext.State) error { return nil }), applier.ErrDiverged)
		require.ErrorIs(s, i.WaitFor(s.Context(), 0, 0), applier.ErrDiverged)
	}
	showsNothing()
	err := i.start().stopped()
	require.ErrorIs(s, err, applier.ErrDiverged)
	showsNothing()
	return err
}

// rebuild opens the view with a higher version and empty tables, which stand for tables of its own.
func (s *suite[Tx, S]) rebuild() {
	o := s.options()
	o.Version, o.OwnTables = 2, true
	s.exec("DELETE FROM entries")
	s.exec("UPDATE accounts SET balance = 0")
	s.open(o).start().reach()
	s.exact()
}

// damaged: a damaged view can't be opened. A new version can, as the error says.
func (s *suite[Tx, S]) damaged() {
	i := s.open(s.options()).start()
	i.wait(0, s.post(0, 3))
	i.stop()
	s.exec("UPDATE waltz_high_water_marks SET stamp = -2 WHERE partition = 0")
	_, err := applier.Open(s.Context(), s.log, s.connect(), s.options(), s.handlers()...)
	require.ErrorIs(s, err, applier.ErrImplicitCommit)
	s.rebuild()
}

func (s *suite[Tx, S]) otherLog() {
	i := s.open(s.options()).start()
	i.wait(0, s.post(0, 5))
	i.stop()
	_, err := applier.Open(s.Context(), NewLog("log-2", 3), s.connect(), s.options(), s.handlers()...)
	require.ErrorIs(s, err, applier.ErrOtherLog)
	require.ErrorContains(s, err, `was made from log "log-1", this is log "log-2"`)
	require.Equal(s, int64(2), s.count("SELECT count(*) FROM waltz_high_water_marks"), "no row was added for its partitions")
	s.exact()
}

func (s *suite[Tx, S]) ahead() {
	i := s.open(s.options()).start()
	i.wait(0, s.post(0, 5))
	i.stop()
	s.log = NewLog("log-1", 2) // restored from an older state
	s.post(0, 3)
	err := s.refused()
	require.ErrorContains(s, err, "is at transaction 4, beyond the log's end")
	require.ErrorContains(s, err, "the log ends at transaction 2")
	require.Equal(s, waltz.ID(4), s.mark(0))
	require.Equal(s, int64(5), s.count("SELECT count(*) FROM entries"))
	s.rebuild()
}

func (s *suite[Tx, S]) swallowed() {
	s.post(0, 5)
	err := s.open(s.options(), applier.On(posted, func(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
		if r.ID == 3 {
			_ = s.Exec(ctx, tx, entry, 0, 1, 1, 1, "") // there already
			if s.Exec(ctx, tx, balance, 1, 1) == nil && !s.Late {
				s.Error("the handle goes on after an error")
			}
			return nil
		}
		return s.apply(ctx, tx, r)
	})).start().stopped()
	var stopped *applier.TransactionError
	require.ErrorAs(s, err, &stopped)
	require.Equal(s, waltz.ID(3), stopped.ID)
	require.Equal(s, applier.ClassData, stopped.Fault.Class)
	require.NotEmpty(s, stopped.Fault.Code, "the error is the one that was swallowed")
	require.Equal(s, waltz.ID(2), s.mark(0))
	s.exact()
}

func (s *suite[Tx, S]) escapes() {
	for _, query := range []string{
		"COMMIT", "rollback", " /* hidden */ BEGIN", "SAVEPOINT a", "CREATE TABLE escaped (id int)", "DROP TABLE entries",
		"DELETE FROM entries; COMMIT", "-- comment\nALTER TABLE entries ADD COLUMN x int", "SET autocommit = 1", "",
	} {
		s.log.Append(0, waltz.Transaction{Header: closing.Header, Data: []byte("{}")})
		i := s.open(s.options(), applier.On(posted, s.apply), applier.On(closing, func(ctx context.Context, tx Tx, _ waltz.Record[posting]) error {
			_ = s.Exec(ctx, tx, balance, 1, 1)
			_ = s.Exec(ctx, tx, query)
			return nil
		}))
		err := i.start().stopped()
		if !errors.Is(err, applier.ErrEscape) { // the server itself refuses several statements in one text
			var stopped *applier.TransactionError
			require.ErrorAs(s, err, &stopped, query)
			require.Equal(s, applier.ClassConfiguration, stopped.Fault.Class, query)
		}
		require.Equal(s, waltz.None, s.mark(0))
		s.exact()
	}
}

func (s *suite[Tx, S]) leaked() {
	s.post(0, 1)
	var leak Tx
	i := s.open(s.options(), applier.On(posted, func(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
		leak = tx
		return s.apply(ctx, tx, r)
	})).start()
	i.reach()
	i.stop()
	require.ErrorIs(s, s.Exec(s.Context(), leak, balance, 1, 1), applier.ErrEscape)
	s.exact()
}

func (s *suite[Tx, S]) panics() {
	s.post(0, 5)
	var output bytes.Buffer
	o := s.options()
	o.Logger = slog.New(slog.NewTextHandler(&output, nil))
	err := s.open(o, applier.On(posted, func(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
		if err := s.apply(ctx, tx, r); err != nil {
			return err
		}
		if r.ID == 3 {
			panic("oops")
		}
		return nil
	})).start().stopped()
	var panicked *applier.PanicError
	require.ErrorAs(s, err, &panicked)
	require.Equal(s, "oops", panicked.Value)
	require.Contains(s, string(panicked.Stack), "appliertest")
	require.Contains(s, output.String(), "appliertest/exact.go:", "the log output has the place of the panic")
	require.Equal(s, waltz.ID(2), s.mark(0))
	s.exact()
}

func (s *suite[Tx, S]) versions() {
	i := s.open(s.options()).start()
	i.wait(0, s.post(0, 5))
	i.stop()
	o := s.options()
	o.Version = 2
	_, err := applier.Open(s.Context(), s.log, s.connect(), o, s.handlers()...)
	require.ErrorIs(s, err, applier.ErrSecondVersion)

	o.OwnTables = true
	seen := 0
	next := s.open(o, applier.On(posted, func(context.Context, Tx, waltz.Record[posting]) error { seen++; return nil })).start()
	next.wait(0, 4)
	next.stop()
	require.Equal(s, 5, seen)
	require.Equal(s, int64(4), s.count("SELECT count(*) FROM waltz_high_water_marks"))
	s.exact()
}
