package sqlviews

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// server is a connection to a server on which a statement waits for a lock during some time.
type server struct {
	driver.Conn
	from, until time.Time
	killed      time.Time
}

func (s *server) Connect(context.Context) (driver.Conn, error) { return s, nil }
func (*server) Driver() driver.Driver                          { return nil }
func (*server) Close() error                                   { return nil }

func (s *server) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	now := time.Now()
	return &answer{values: []driver.Value{now.After(s.from) && now.Before(s.until)}}, nil
}

func (s *server) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	s.killed = time.Now()
	return driver.ResultNoRows, nil
}

// answer is a result with one row.
type answer struct{ values []driver.Value }

func (*answer) Columns() []string { return []string{"waits"} }
func (*answer) Close() error      { return nil }

func (a *answer) Next(dest []driver.Value) error {
	if copy(dest, a.values) == 0 {
		return io.EOF
	}
	a.values = nil
	return nil
}

// A statement is ended when it has waited for LockWait, however long it has worked before.
func TestOnlyTheWaitCounts(t *testing.T) {
	for _, work := range []time.Duration{0, 10 * LockWait} {
		for _, wait := range []time.Duration{LockWait / 2, 2 * LockWait} {
			synctest.Test(t, func(t *testing.T) {
				s := &server{from: time.Now().Add(work), until: time.Now().Add(work + wait)}
				db := sql.OpenDB(s)
				defer db.Close()
				done := make(chan struct{})
				time.AfterFunc(work+wait, func() { close(done) })
				err := watch(t.Context(), db, 1, done)
				if wait < LockWait {
					require.NoError(t, err)
					return
				}
				require.ErrorIs(t, err, ErrInUse)
				require.WithinDuration(t, s.from.Add(LockWait), s.killed, LockWait/10)
			})
		}
	}
}
