package sqlite

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// errNo is the error of a step in these tests.
var errNo = errors.New("no")

// together makes one step for each function, in one SQL transaction. It returns the
// results of Apply.
func together(t *testing.T, work ...func(context.Context, Tx) error) (*database, []error) {
	t.Helper()
	empty := newEmpty(t)
	conn, err := empty.Connect()
	require.NoError(t, err)
	d := conn.(*database)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	require.NoError(t, empty.Exec("CREATE TABLE parents (id INTEGER PRIMARY KEY) STRICT"))
	require.NoError(t, empty.Exec("CREATE TABLE rows (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES parents (id) DEFERRABLE INITIALLY DEFERRED) STRICT"))
	rows, err := d.Load(t.Context(), driver.Identity{Name: "group", Version: 1, LogID: "log"}, len(work), nil)
	require.NoError(t, err)

	s := <-d.w.turn // so that all of them wait for the turn
	answers := make([]chan error, len(work))
	for i, w := range work {
		answers[i] = make(chan error, 1)
		step := &driver.Step[Tx]{Ref: rows[i].Ref, Old: waltz.None, New: 0, Work: w}
		go func() { answers[i] <- d.Apply(t.Context(), step) }()
	}
	require.Eventually(t, func() bool { return d.w.waiting.Load() == int32(len(work)) }, patience, 1)
	d.w.turn <- s
	out := make([]error, len(work))
	for i := range answers {
		out[i] = <-answers[i]
	}
	return d, out
}

const patience = 30e9

func insert(id int) func(context.Context, Tx) error {
	return func(ctx context.Context, tx Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO rows (id) VALUES (?)", id)
		return err
	}
}

func (d *database) ids(t *testing.T) (ids []int) {
	t.Helper()
	pool, _ := d.Pool()
	rows, err := pool.QueryContext(t.Context(), "SELECT id FROM rows ORDER BY id")
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		id := 0
		require.NoError(t, rows.Scan(&id))
		ids = append(ids, id)
	}
	require.NoError(t, rows.Err())
	return ids
}

func TestGroupSharesOneCommit(t *testing.T) {
	d, errs := together(t, insert(1), insert(2), insert(3))
	require.Equal(t, []error{nil, nil, nil}, errs)
	require.Equal(t, []int{1, 2, 3}, d.ids(t))
	require.Nil(t, d.w.group)
}

// An error of one step does not undo the others, wherever it is in the group.
func TestGroupKeepsTheOthers(t *testing.T) {
	fails := func(ctx context.Context, tx Tx) error {
		return errors.Join(insert(9)(ctx, tx), errNo)
	}
	for at := range 3 {
		work := []func(context.Context, Tx) error{insert(1), insert(2), insert(3)}
		work[at] = fails
		d, errs := together(t, work...)
		for i, err := range errs {
			if i == at {
				require.ErrorIs(t, err, errNo)
			} else {
				require.NoError(t, err)
			}
		}
		require.Len(t, d.ids(t), 2)
		require.NotContains(t, d.ids(t), 9)
	}
}

// A deferred constraint fails at COMMIT, for the whole group. To find out which step has
// caused the error, each step is tried again alone.
func TestGroupThatFailsAtCommit(t *testing.T) {
	orphan := func(ctx context.Context, tx Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO rows VALUES (7, 4711)")
		return err
	}
	d, errs := together(t, insert(1), orphan)
	for _, err := range errs {
		f, _ := d.Fault(err)
		require.Equal(t, "SQLITE_CONSTRAINT_FOREIGNKEY", f.Code)
		require.ErrorContains(t, err, "commit")
	}
	require.Empty(t, d.ids(t))
	rows, err := d.Load(t.Context(), driver.Identity{Name: "group", Version: 1, LogID: "log"}, 2, nil)
	require.NoError(t, err)
	require.Positive(t, d.w.solo)
	require.NoError(t, d.Apply(t.Context(), &driver.Step[Tx]{Ref: rows[0].Ref, Old: waltz.None, New: 0, Work: insert(1)}))
	err = d.Apply(t.Context(), &driver.Step[Tx]{Ref: rows[1].Ref, Old: waltz.None, New: 0, Work: orphan})
	f, _ := d.Fault(err)
	require.Equal(t, applier.ClassData, f.Class, "now it is alone, so it has caused the error")
	require.Equal(t, []int{1}, d.ids(t))
}
