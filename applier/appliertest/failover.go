package appliertest

import (
	"context"
	"database/sql"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// loseEverything makes the database as it was after the first Open.
func (s *suite[Tx, S]) loseEverything() {
	s.exec("DELETE FROM entries")
	s.exec("DELETE FROM waltz_keys")
	s.exec("UPDATE accounts SET balance = 0")
	// Only one mark has moved. An update of all would lock them in any order, and could deadlock with an instance.
	s.exec("UPDATE waltz_high_water_marks SET high_water_mark = -1, stamp = 0 WHERE high_water_mark >= 0")
}

func (s *suite[Tx, S]) firstRow(db driver.Database[Tx, S]) driver.Row {
	rows, err := db.Rows(s.Context(), "bank")
	require.NoError(s, err)
	return rows[0]
}

// emptyStep returns a step that moves the mark of a row by one.
func emptyStep[Tx any](row driver.Row) *driver.Step[Tx] {
	work := func(context.Context, Tx) error { return nil }
	return &driver.Step[Tx]{Ref: row.Ref, Old: row.HighWaterMark, New: row.HighWaterMark + 1, Epoch: row.Epoch, Work: work}
}

// failsOver calls lose instead of the next step once it is armed, and gives an unknown outcome.
type failsOver[Tx, S any] struct {
	driver.Database[Tx, S]
	armed atomic.Bool
	lose  func()
}

func (d *failsOver[Tx, S]) Apply(ctx context.Context, step *driver.Step[Tx]) error {
	if !d.armed.Swap(false) {
		return d.Database.Apply(ctx, step)
	}
	d.lose()
	return applier.WithClass(applier.ClassUnknown, sql.ErrConnDone)
}

func (s *suite[Tx, S]) failoverInCommit() {
	db := &failsOver[Tx, S]{Database: s.connect(), lose: s.loseEverything}
	i := s.openOn(db, s.options()).start()
	i.wait(0, s.post(0, 3))
	db.armed.Store(true)
	i.wait(0, s.post(0, 2))
	s.exact()
}

func (s *suite[Tx, S]) startIsLost() {
	db := &failsOver[Tx, S]{Database: s.connect(), lose: s.loseEverything}
	i := s.openOn(db, s.options())
	require.NoError(s, i.StartAfter(s.Context(), 0, s.post(0, 3)))
	require.Equal(s, waltz.ID(2), s.mark(0))
	db.armed.Store(true)
	i.start().wait(0, s.post(0, 2))
	s.exact(0, 1, 2)
}

// otherLetters: after a failover, the same mark and epoch can come with as many letters, but others.
func (s *suite[Tx, S]) otherLetters() {
	i := s.incomplete(s.options(), 20, 10)
	i.stop()
	db := i.Database()
	row := s.firstRow(db)
	require.Equal(s, digest.Of(10), row.Digest)
	s.exec("UPDATE waltz_dead_letters SET transaction_id = 11, state = 'retry'")
	require.NoError(s, i.Snapshot(digest.Want(s.Context()), 0, "", func(_ context.Context, _ S, at txcontext.State) error {
		require.Equal(s, digest.Of(11), at.Digest)
		return nil
	}))
	for _, retried := range [][]waltz.ID{nil, {11}} {
		step := emptyStep[Tx](row)
		step.Retried = retried
		step.Expected = driver.Expectation{Compare: true, Through: row.HighWaterMark}
		require.ErrorIs(s, db.Apply(s.Context(), step), driver.ErrLost)
		step.Expected.Digest = row.Digest
		require.ErrorIs(s, db.Apply(s.Context(), step), driver.ErrLost)
		step.Expected.Digest = digest.Of(11)
		require.NoError(s, db.Apply(s.Context(), step))
	}
}

// numberOfAnother: the database has lost the row of the view, and another view has got its number.
func (s *suite[Tx, S]) numberOfAnother() {
	i := s.open(s.options())
	db := i.Database()
	row := s.firstRow(db)
	s.exec("UPDATE waltz_high_water_marks SET name = 'other'")
	require.ErrorIs(s, db.Apply(s.Context(), emptyStep[Tx](row)), driver.ErrLost)
	require.Error(s, i.Snapshot(s.Context(), 0, "", func(context.Context, S, txcontext.State) error { return nil }))
	_, _, err := db.Acquire(s.Context(), row.Ref, "me", time.Second)
	require.ErrorIs(s, err, sql.ErrNoRows)
	require.ErrorContains(s, i.start().stopped(), "has lost the row of view bank")
	require.Zero(s, s.count("SELECT count(*) FROM waltz_high_water_marks WHERE high_water_mark >= 0 OR epoch > 0 OR state <> ''"))
}

func (s *suite[Tx, S]) keysAfterFailover() {
	i := s.open(s.options()).start()
	i.wait(0, s.append(0, posted, posting{Amount: 1}, "first"))
	i.stop()
	s.loseEverything()
	var keys []string
	collect := func(key string) { keys = append(keys, key) }
	soon, cancel := context.WithTimeout(s.Context(), 100*time.Millisecond)
	defer cancel()
	require.Error(s, i.EachKey(soon, 0, collect))
	require.NoError(s, i.start().EachKey(s.Context(), 0, collect))
	require.Equal(s, []string{"first"}, keys)
}

func (s *suite[Tx, S]) reportedGap() {
	one, other := s.open(s.options()), s.open(s.options()).start()
	last := s.post(0, 3)
	other.wait(0, last)
	require.ErrorIs(s, one.ReportGap(s.Context(), 0), applier.ErrInconsistent)
	s.post(0, 1)
	require.ErrorIs(s, other.stopped(), applier.ErrInconsistent)
	require.Equal(s, last, s.mark(0))
	for _, i := range []*instance[Tx, S]{one, other} {
		require.ErrorIs(s, i.Snapshot(s.Context(), 1, "", func(context.Context, S, txcontext.State) error { return nil }), applier.ErrInconsistent)
	}
	_, err := applier.Open(s.Context(), s.log, s.connect(), s.options(), s.handlers()...)
	require.ErrorIs(s, err, applier.ErrInconsistent)
	require.ErrorContains(s, err, "rebuild the view in a new schema or database")
	s.rebuild()
}
