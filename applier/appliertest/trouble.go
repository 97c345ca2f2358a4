package appliertest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// bad is an amount that the table's CHECK refuses.
const bad = 666

// poisoned appends n postings. Those at the given places are bad.
func (s *suite[Tx, S]) poisoned(n int, places ...int) {
	for i := range n {
		v := posting{Account: int64(i % accounts), Amount: 1}
		for _, p := range places {
			if i == p {
				v.Amount = bad
			}
		}
		s.append(0, posted, v, "")
	}
}

// many returns the number of transactions around a bad one, and its place.
func many() (n, place int) {
	n = testrun.Size(800, 5000, 5000)
	return n, n * 2 / 3
}

func (s *suite[Tx, S]) poisonStops() {
	s.log.Hold(true)
	n, place := many()
	s.poisoned(n, place)
	db := &faulty[Tx, S]{Database: s.connect()}
	i := s.openOn(db, s.options()).start()
	s.log.Hold(false)
	s.stopsAt(i, db, n, waltz.ID(place))
}

func (s *suite[Tx, S]) stopsAt(i *instance[Tx, S], db *faulty[Tx, S], n int, id waltz.ID) {
	s.Helper()
	err := i.stopped()
	var stopped *applier.TransactionError
	require.ErrorAs(s, err, &stopped)
	require.Equal(s, id, stopped.ID)
	require.Equal(s, waltz.Partition(0), stopped.Partition)
	require.Equal(s, posted.Header, stopped.Header)
	require.Equal(s, "posted", stopped.Kind)
	require.Equal(s, applier.ClassData, stopped.Fault.Class)
	require.NotEmpty(s, stopped.Fault.Code)
	require.ErrorContains(s, err, stopped.Fault.Code)
	require.Equal(s, id-1, s.mark(0), "everything before it is in")
	require.LessOrEqual(s, len(db.done()), n/256+2+30, "at most 30 extra SQL transactions: %v", db.done())
	require.Equal(s, applier.StateStopped, i.Status()[0].State)
	require.Equal(s, int64(1), s.count("SELECT count(*) FROM waltz_high_water_marks WHERE state = 'stopped' AND last_error_code = ?", stopped.Fault.Code))
	s.exact()
}

// poisonIsPassed: a dead letter costs no more than stopping the view.
func (s *suite[Tx, S]) poisonIsPassed() {
	s.log.Hold(true)
	n, place := many()
	s.poisoned(n, place)
	db := &faulty[Tx, S]{Database: s.connect()}
	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	i := s.openOn(db, o).start()
	s.log.Hold(false)
	i.reach()
	require.LessOrEqual(s, len(db.done()), n/256+2+30, "at most 30 extra SQL transactions: %v", db.done())
	s.exact(waltz.ID(place))
}

func (s *suite[Tx, S]) poisonWithoutBlame() {
	s.log.Hold(true)
	n, _ := many()
	s.poisoned(n, 77)
	db := &faulty[Tx, S]{Database: s.connect()}
	i := s.openOn(db, s.options(), applier.OnBatch(posted, func(ctx context.Context, tx Tx, rs []waltz.Record[posting]) error {
		for _, r := range rs {
			if err := s.apply(ctx, tx, r); err != nil {
				return err
			}
		}
		return nil
	})).start()
	s.log.Hold(false)
	s.stopsAt(i, db, n, 77)
}

func (s *suite[Tx, S]) deadLetter() {
	s.log.Hold(true)
	s.poisoned(100, 10, 11, 40)
	s.append(0, posted, posting{Account: 1, Amount: bad, Note: "secret"}, "order-7")
	s.append(0, posted, posting{Account: 1, Amount: 1}, "")
	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	i := s.open(o).start()
	s.log.Hold(false)
	i.reach()
	s.exact(10, 11, 40, 100)
	require.Equal(s, int64(4), s.count("SELECT count(*) FROM waltz_dead_letters"))
	require.Equal(s, int64(1), s.count("SELECT count(*) FROM waltz_dead_letters WHERE transaction_id = 100 AND header = 10 AND kind = 'posted' AND error_class = 'data' AND error_code <> '' AND error <> ''"))
	require.Equal(s, int64(4), s.count("SELECT open_letters FROM waltz_high_water_marks WHERE partition = 0"))
	require.Equal(s, int64(1), s.count("SELECT count(*) FROM waltz_keys WHERE transaction_id = 100"), "the key was taken, whatever became of its transaction")
	status := i.Status()[0]
	require.Equal(s, 4, status.Open)
	require.Equal(s, waltz.ID(10), status.IncompleteSince)
	i.stop()
	again := s.open(o)
	require.Equal(s, waltz.ID(10), again.Status()[0].IncompleteSince, "after a restart, too")
}

func (s *suite[Tx, S]) undecodable() {
	s.post(0, 3)
	s.log.Append(0, waltz.Transaction{Header: posted.Header, Data: []byte("{broken")})
	s.post(0, 3)
	s.open(s.options()).waitsBefore(3, "can't decode it")
	require.Equal(s, waltz.ID(2), s.mark(0))

	hosted := s.options()
	hosted.Internal.Hosted = true // services and sinks stop instead
	stopped := s.open(hosted).start().stopped()
	var te *applier.TransactionError
	require.ErrorAs(s, stopped, &te)
	require.Equal(s, waltz.ID(3), te.ID)
	require.Equal(s, applier.CodeDecode, te.Fault.Code)
	require.Equal(s, waltz.ID(2), s.mark(0))

	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	i := s.open(o).start()
	i.wait(0, 6)
	require.Equal(s, int64(1), s.count("SELECT count(*) FROM waltz_dead_letters WHERE transaction_id = 3 AND error_code = 'decode'"))
	require.Equal(s, int64(6), s.count("SELECT count(*) FROM entries"))
}

func (s *suite[Tx, S]) retried() {
	s.log = NewLog("log-1", 1)
	db := &faulty[Tx, S]{Database: s.connect()}
	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	i := s.openOn(db, o).start()
	for _, class := range []applier.Class{applier.ClassRetry, applier.ClassBackOff, applier.ClassPage} {
		before := i.Status()[0].Retries
		db.set(func(*driver.Step[Tx], func() error) error { return trouble(class) })
		end := s.post(0, 50)
		s.eventually("it shows that it is retrying", func() bool {
			st := i.Status()[0]
			return st.State == applier.StateRetrying && st.Retries >= before+3 && st.Fault.Class == class
		})
		require.False(s, i.Status()[0].Since.IsZero())
		require.ErrorIs(s, i.Status()[0].Err, errTrouble)
		db.set(nil)
		i.wait(0, end)
		s.eventually("it applies again", func() bool { return i.Status()[0].State == applier.StateApplying })
		s.exact()
	}
	require.Zero(s, s.count("SELECT count(*) FROM waltz_dead_letters"))
}

func (s *suite[Tx, S]) configuration() {
	s.post(0, 5)
	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	err := s.open(o, applier.On(posted, func(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
		if r.ID == 2 {
			return s.Exec(ctx, tx, "INSERT INTO no_such_table (id) VALUES (1)")
		}
		return s.apply(ctx, tx, r)
	})).start().stopped()
	var stopped *applier.TransactionError
	require.ErrorAs(s, err, &stopped)
	require.Equal(s, applier.ClassConfiguration, stopped.Fault.Class)
	require.Equal(s, waltz.ID(2), stopped.ID)
	require.Equal(s, waltz.ID(1), s.mark(0))
	require.Zero(s, s.count("SELECT count(*) FROM waltz_dead_letters"))
	s.exact()
}

// reworded: a handler writes %v instead of %w, or fails because of an earlier error.
// The trouble of the database must not lead to a dead letter.
func (s *suite[Tx, S]) reworded() {
	s.post(0, 5)
	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	for name, hide := range map[string]func(error) error{
		"in other words": func(err error) error { return fmt.Errorf("could not count: %v", err) }, //nolint:errorlint // that is the point
		"as a panic":     func(err error) error { panic(err.Error()) },
		"not at all":     func(error) error { return nil },
	} {
		err := s.open(o, applier.On(posted, func(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
			if r.ID == 2 {
				_, err := s.Count(ctx, tx, "SELECT count(*) FROM no_such_table")
				return hide(err)
			}
			return s.apply(ctx, tx, r)
		})).start().stopped()
		var stopped *applier.TransactionError
		require.ErrorAs(s, err, &stopped, name)
		require.Equal(s, applier.ClassConfiguration, stopped.Fault.Class, name)
		require.Equal(s, waltz.ID(2), stopped.ID, name)
		require.Zero(s, s.count("SELECT count(*) FROM waltz_dead_letters"), name)
	}
	s.exact()
}

func (s *suite[Tx, S]) tooManyDead() {
	s.poisoned(40, 1, 3, 5, 7, 9)
	o := s.options()
	o.Policy, o.DeadMax = applier.PolicyDeadLetter, 3
	err := s.open(o).start().stopped()
	require.ErrorIs(s, err, applier.ErrTooManyDead)
	var last *applier.TransactionError
	require.ErrorAs(s, err, &last)
	require.Equal(s, waltz.ID(7), last.ID)
	require.Equal(s, waltz.ID(6), s.mark(0))
	require.Equal(s, int64(3), s.count("SELECT count(*) FROM waltz_dead_letters"))
	s.exact(1, 3, 5)

	// Letters whose retry has failed are not new.
	i := s.open(o)
	r, err := i.Retry(s.Context(), 0, 0, all)
	require.NoError(s, err)
	require.Equal(s, applier.Retried{Asked: 3, Failed: 3}, r)
	i.start().wait(0, 39)
	require.Equal(s, int64(5), s.count("SELECT count(*) FROM waltz_dead_letters"))
}

func (s *suite[Tx, S]) tenInARow() {
	var places []int
	for i := 5; i < 30; i++ {
		places = append(places, i)
	}
	s.poisoned(40, places...)
	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	err := s.open(o).start().stopped()
	var last *applier.TransactionError
	require.ErrorAs(s, err, &last)
	require.Equal(s, applier.ClassConfiguration, last.Fault.Class)
	require.ErrorContains(s, err, "in a row")
	require.Equal(s, int64(10), s.count("SELECT count(*) FROM waltz_dead_letters"))
	require.Equal(s, waltz.ID(14), s.mark(0))
}

func (s *suite[Tx, S]) noValuesInLogs() {
	const secret = "secret-4711"
	s.log.Hold(true)
	s.post(0, 3)
	s.append(0, posted, posting{Account: 1, Amount: bad, Note: secret}, secret)
	s.append(0, closing, posting{Note: secret}, "")
	var out lockedBuffer
	o := s.options()
	o.Policy = applier.PolicyDeadLetter
	o.Logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	i := s.open(o, applier.On(posted, s.apply), applier.On(closing, func(_ context.Context, _ Tx, r waltz.Record[posting]) error {
		return fmt.Errorf("can't close %s", r.Value.Note)
	})).start()
	s.log.Hold(false)
	i.reach()
	_, err := i.Retry(s.Context(), 0, 0, all)
	require.NoError(s, err)
	i.stop()
	require.Contains(s, out.String(), "dead letter")
	require.Contains(s, out.String(), "still can't be applied")
	require.NotContains(s, out.String(), secret)
	require.Equal(s, int64(1), s.count("SELECT count(*) FROM waltz_dead_letters WHERE error LIKE '%secret-4711%'"))
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}
