package mysql

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// within runs work in a step, on a new database with a table. It returns the result
// of Apply.
func within(t *testing.T, work func(ctx context.Context, tx *Tx) error) error {
	t.Helper()
	return newTable(t).apply(t.Context(), work)
}

func newTable(t *testing.T) *sets {
	t.Helper()
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("CREATE TABLE t (id int PRIMARY KEY, i int)")
	require.NoError(t, err)
	return s
}

func TestExecCountsWhatItFinds(t *testing.T) {
	require.NoError(t, within(t, func(ctx context.Context, tx *Tx) error {
		found := func(query string, args ...any) int64 {
			r, err := tx.ExecContext(ctx, query, args...)
			require.NoError(t, err)
			n, err := r.RowsAffected()
			require.NoError(t, err)
			return n
		}
		require.Equal(t, int64(2), found("INSERT INTO t VALUES (?, ?), (?, ?)", 1, 1, 2, 2))
		require.Equal(t, int64(1), found("UPDATE t SET i = 1 WHERE id = ?", 1), "though it held that value already")
		require.Zero(t, found("DELETE FROM t WHERE id = 7"))
		return nil
	}))
}

func TestQueriesSeeWhatWasWritten(t *testing.T) {
	require.NoError(t, within(t, func(ctx context.Context, tx *Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (1, 1), (2, NULL), (3, 9)")
		require.NoError(t, err)
		rows, err := tx.QueryContext(ctx, "SELECT id, i FROM t WHERE id < ? ORDER BY id", 3)
		require.NoError(t, err)
		columns, err := rows.Columns()
		require.NoError(t, err)
		require.Equal(t, []string{"id", "i"}, columns)
		var got []int
		for rows.Next() {
			var id int
			var i *int
			require.NoError(t, rows.Scan(&id, &i))
			got = append(got, id)
		}
		require.NoError(t, rows.Err())
		require.Equal(t, []int{1, 2}, got)
		require.NoError(t, rows.Close())
		var id int
		require.ErrorIs(t, tx.QueryRowContext(ctx, "SELECT id FROM t WHERE id = 7").Scan(&id), sql.ErrNoRows)
		_, err = tx.ExecContext(ctx, "INSERT INTO t VALUES (7, 7)")
		require.NoError(t, err, "no row is an answer")
		rows, err = tx.QueryContext(ctx, "SELECT id FROM t")
		require.NoError(t, err)
		require.True(t, rows.Next())
		require.NoError(t, rows.Close())
		_, err = tx.ExecContext(ctx, "DELETE FROM t")
		return err
	}))
}

// A connection can't execute a statement while rows are open. That is an error, and
// no handler can hide it.
func TestStatementsInTheMiddleOfRows(t *testing.T) {
	err := within(t, func(ctx context.Context, tx *Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (1, 1), (2, 2)")
		require.NoError(t, err)
		rows, err := tx.QueryContext(ctx, "SELECT id FROM t")
		require.NoError(t, err)
		require.True(t, rows.Next())
		_, err = tx.ExecContext(ctx, "DELETE FROM t")
		require.ErrorContains(t, err, "close them first")
		return nil
	})
	require.ErrorIs(t, err, applier.ErrEscape)
}

// Rows are closed with their handle, and an error in the middle of them counts (I7).
func TestRowsEndWithTheirHandle(t *testing.T) {
	var rows *sql.Rows
	require.NoError(t, within(t, func(ctx context.Context, tx *Tx) (err error) {
		_, err = tx.ExecContext(ctx, "INSERT INTO t VALUES (1, 1), (2, 2)")
		require.NoError(t, err)
		rows, err = tx.QueryContext(ctx, "SELECT id FROM t")
		require.True(t, rows.Next())
		return err
	}))
	require.False(t, rows.Next())
	require.Error(t, rows.Scan(new(int)))

	err := within(t, func(ctx context.Context, tx *Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (1, 1), (2, 2)")
		require.NoError(t, err)
		_ = tx.QueryRowContext(ctx, "SELECT 1 / (id - 2) + (SELECT i FROM t) FROM t").Scan(new(int))
		return nil
	})
	f, _ := mariaDB.fault(err)
	require.Equal(t, "1242 ER_SUBQUERY_NO_1_ROW", f.Code)
}

// A text that is not a single statement on rows never gets to the server.
// If one passes the guard, the server refuses it.
func TestTextsThatAreRefused(t *testing.T) {
	s := newTable(t)
	for _, query := range []string{
		"COMMIT", "SET autocommit = 0", "CALL p()", "/*!50000 COMMIT */", "CREATE TABLE x (id int)",
		"LOCK TABLES t WRITE", "XA START 'x'", "LOAD DATA INFILE 'x' INTO TABLE t", "HANDLER t OPEN", "TRUNCATE t",
	} {
		err := s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
			_, _ = tx.ExecContext(ctx, query)
			_, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (1, 1)")
			require.Error(t, err)
			return nil
		})
		require.ErrorIs(t, err, applier.ErrEscape, query)
	}
	err := s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		_, _ = tx.QueryContext(ctx, "COMMIT")
		return nil
	})
	require.ErrorIs(t, err, applier.ErrEscape)
	err = s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		_, err := tx.c.exec(ctx, "DELETE FROM t; COMMIT") // past the guard
		return err
	})
	f, _ := mariaDB.fault(err)
	require.Equal(t, "1064 ER_PARSE_ERROR", f.Code)
}

// A context ends during a statement. The connection is closed, and nothing of the
// step remains.
func TestContextEndsInAStatement(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	ctx, expire := testrun.Expiring(t)
	err := s.apply(ctx, func(ctx context.Context, tx *Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO stock VALUES (1, '', 0, '')")
		require.NoError(t, err)
		time.AfterFunc(50*time.Millisecond, expire)
		return waited(tx.ExecContext(ctx, "UPDATE stock SET n = SLEEP(1)"))
	})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Empty(t, s.stock(t))
	require.NoError(t, s.apply(t.Context(), func(context.Context, *Tx) error { return nil }), "the server has freed the row")
	require.Error(t, s.apply(ctx, func(context.Context, *Tx) error { return nil }))

	// A context that the handler makes itself also ends its statement.
	require.ErrorIs(t, s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err := tx.ExecContext(ctx, "SELECT SLEEP(1)")
		return err
	}), context.DeadlineExceeded)
	// The context ends between two statements.
	ctx, cancel := context.WithCancel(t.Context())
	require.ErrorIs(t, s.apply(ctx, func(ctx context.Context, tx *Tx) error {
		cancel()
		_, err := tx.ExecContext(ctx, "DELETE FROM stock")
		return err
	}), context.Canceled)
	require.NoError(t, s.apply(t.Context(), func(context.Context, *Tx) error { return nil }))
	require.Zero(t, s.d.writes.Stats().InUse)
}

// A snapshot can't write, and can't be used after its call. Its connection goes back
// to the pool, even if the reader panics.
func TestSnapshots(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	errReader := errors.New("the reader's own")
	var leak *Snapshot
	for range 2 * readsMax {
		require.ErrorIs(t, s.d.Snapshot(t.Context(), s.r.Ref, "", func(ctx context.Context, v *Snapshot, at txcontext.State) error {
			require.Equal(t, waltz.None, at.Mark)
			rows, err := v.QueryContext(ctx, "SELECT 1 UNION ALL SELECT 2") // left open
			require.NoError(t, err)
			require.True(t, rows.Next())
			leak = v
			return errReader
		}), errReader)
		require.Panics(t, func() {
			_ = s.d.Snapshot(t.Context(), s.r.Ref, "", func(context.Context, *Snapshot, txcontext.State) error { panic("oops") })
		})
	}
	require.Error(t, leak.QueryRowContext(t.Context(), "SELECT 1").Scan(new(int)))
	err := s.d.Snapshot(t.Context(), s.r.Ref, "", func(ctx context.Context, v *Snapshot, _ txcontext.State) error {
		_, err := v.QueryContext(ctx, "INSERT INTO stock VALUES (1, '', 0, '')")
		return err
	})
	f, _ := s.d.Fault(err)
	require.Equal(t, "1792 ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION", f.Code)
	require.LessOrEqual(t, s.d.readers.queries.Stats().OpenConnections, readsMax)

	s.d.readers.ending.Lock() // the snapshots end in the background
	defer s.d.readers.ending.Unlock()
	require.Zero(t, s.d.readers.queries.Stats().InUse)
}
