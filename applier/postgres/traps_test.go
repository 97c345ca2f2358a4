package postgres

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// bench is a database with one row of a view, for single steps.
type bench struct {
	*testing.T
	*database
	conn    *pgx.Conn
	address string
	row     driver.Row
}

func newBench(t *testing.T, address string) *bench {
	t.Helper()
	require.NoError(t, createTables(t.Context(), address))
	d, err := openDatabase(t.Context(), address, "bench")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	b := &bench{T: t, database: d, address: address, conn: connect(t, address)}
	rows, err := d.Load(t.Context(), driver.Identity{Name: "bench", Version: 1, LogID: "log"}, 1, nil)
	require.NoError(t, err)
	b.row = rows[0]
	b.exec("CREATE TABLE t (id bigint PRIMARY KEY, n bigint NOT NULL CHECK (n <> 666), x jsonb)")
	return b
}

func connect(t *testing.T, address string) *pgx.Conn {
	t.Helper()
	c, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func (b *bench) exec(query string, args ...any) {
	b.Helper()
	_, err := b.conn.Exec(b.Context(), query, args...)
	require.NoError(b, err)
}

func (b *bench) count(query string) (n int64) {
	b.Helper()
	require.NoError(b, b.conn.QueryRow(b.Context(), query).Scan(&n))
	return n
}

// step does a step from a mark to the next one.
func (b *bench) step(old waltz.ID, work func(ctx context.Context, tx *Tx) error) error {
	return b.Apply(b.Context(), &driver.Step[*Tx]{Ref: b.row.Ref, Old: old, New: old + 1, Epoch: b.row.Epoch, Owner: "me", Transactions: 1, Work: work})
}

func (b *bench) mark() waltz.ID {
	b.Helper()
	return waltz.ID(b.count("SELECT high_water_mark FROM waltz_high_water_marks"))
}

func insert(id int) func(context.Context, *Tx) error {
	return func(ctx context.Context, tx *Tx) error { return tx.Queue(ctx, "INSERT INTO t VALUES ($1, 0)", id) }
}

// This shows the danger: without BEGIN, the statements of a batch are one implicit
// SQL transaction. If the compare-and-set finds no row, the rest is committed all the
// same.
func TestTheTrapOfPipelinedBatches(t *testing.T) {
	b := newBench(t, migrated(t))
	var q pgx.Batch
	q.Queue("UPDATE waltz_high_water_marks SET high_water_mark = 8 WHERE number = $1 AND high_water_mark = 7", b.row.Number)
	q.Queue("INSERT INTO t VALUES (1, 0)")
	require.NoError(t, b.conn.SendBatch(t.Context(), &q).Close())
	require.Equal(t, int64(1), b.count("SELECT count(*) FROM t"), "the stale write is there")
}

// A step with an old mark or epoch writes nothing.
func TestStaleStepWritesNothing(t *testing.T) {
	b := newBench(t, migrated(t))
	require.ErrorIs(t, b.step(7, insert(1)), driver.ErrLost)
	b.row.Epoch++
	require.ErrorIs(t, b.step(waltz.None, insert(2)), driver.ErrLost)
	b.row.Epoch--
	b.row.Number++ // no such row
	require.ErrorIs(t, b.step(waltz.None, insert(3)), driver.ErrLost)
	b.row.Number--
	require.Zero(t, b.count("SELECT count(*) FROM t"))
	require.NoError(t, b.step(waltz.None, insert(4)))
	require.Equal(t, int64(1), b.count("SELECT count(*) FROM t"))
	require.Equal(t, waltz.ID(0), b.mark())
}

// If another instance was faster, the statements after the compare-and-set must not
// even run. They could wait for locks, or fail with an error that seems to come from
// the data.
func TestStaleStepStopsAtItsFirstStatement(t *testing.T) {
	b := newBench(t, migrated(t))
	b.exec("CREATE SEQUENCE touched")
	err := b.step(7, func(ctx context.Context, tx *Tx) error {
		for range 3 * pieceStatements {
			if err := tx.Queue(ctx, "INSERT INTO t SELECT nextval('touched'), 0"); err != nil {
				return errors.New("a handler's own words for it")
			}
		}
		return nil
	})
	require.ErrorIs(t, err, driver.ErrLost)
	var called bool
	require.NoError(t, b.conn.QueryRow(t.Context(), "SELECT is_called FROM touched").Scan(&called))
	require.False(t, called)
}

// The reason decides whether a batch, or a retry of dead letters, is divided.
func TestStepReportsWhyTheServerHasHungUp(t *testing.T) {
	b := newBench(t, migrated(t))
	err := b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
		require.NoError(t, insert(1)(ctx, tx))
		pid := tx.h.s.conn.PgConn().PID()
		b.exec("SELECT pg_terminate_backend($1)", pid)
		return waitFor(ctx, b.address, fmt.Sprint("SELECT count(*) = 0 FROM pg_stat_activity WHERE pid = ", pid))
	})
	f, _ := b.Fault(err)
	require.Equal(t, "57P01", f.Code, err)
}

func TestLostAndCanceledStepsLeaveNoErrorsOnTheServer(t *testing.T) {
	b := newBench(t, migrated(t)+"&lock_timeout=20")
	complaints := servers.PostgreSQL(t).Complaints(t, b.address)
	require.NoError(t, b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
		require.ErrorIs(t, b.step(waltz.None, insert(1)), driver.ErrLost, "the winner takes longer than lock_timeout")
		return insert(1)(ctx, tx)
	}))
	require.ErrorIs(t, b.step(waltz.None, insert(1)), driver.ErrLost)
	require.ErrorIs(t, b.Apply(t.Context(), &driver.Step[*Tx]{Ref: b.row.Ref, Epoch: 7, Retried: []waltz.ID{0}}), driver.ErrLost)
	require.Empty(t, complaints())

	began := time.Now()
	var finished error
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := b.Apply(ctx, &driver.Step[*Tx]{Ref: b.row.Ref, Old: 0, New: 1, Work: func(ctx context.Context, tx *Tx) error {
		require.NoError(t, tx.Queue(ctx, "SELECT pg_sleep(0.01)"))
		cancel()
		finished = tx.h.s.sync()
		return nil
	}})
	require.ErrorIs(t, err, context.Canceled)
	if time.Since(began) >= grace.Period { // on a slow machine, the statement is rightly interrupted
		return
	}
	require.NoError(t, finished, "a short statement may finish")
	require.NoError(t, b.step(0, insert(2)))
	require.Empty(t, complaints())
}

// A fill locks the row without moving the mark.
func TestStepContinuesWhenTheRowIsFree(t *testing.T) {
	b := newBench(t, migrated(t))
	b.exec("BEGIN; SELECT FROM waltz_high_water_marks FOR UPDATE")
	done := make(chan error, 1)
	go func() { done <- b.step(waltz.None, insert(1)) }()
	require.NoError(t, waitFor(t.Context(), b.address, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"))
	b.exec("COMMIT")
	require.NoError(t, <-done)

	b.exec("DROP EXTENSION plpgsql")
	require.ErrorIs(t, b.step(waltz.None, insert(1)), driver.ErrLost, "a step that can't wait is tried again")
}

// The second instance waits for the first one, and then finds out that it is too
// late.
func TestStepsOfOnePartitionWait(t *testing.T) {
	b := newBench(t, migrated(t))
	inside, second := make(chan struct{}), make(chan error, 1)
	require.NoError(t, b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
		if _, err := tx.Exec(ctx, "INSERT INTO t VALUES (1, 0)"); err != nil {
			return err
		}
		go func() {
			close(inside)
			second <- b.step(waltz.None, insert(1))
		}()
		<-inside
		return waitFor(ctx, b.address, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()")
	}))
	require.ErrorIs(t, <-second, driver.ErrLost, "not a duplicate key")
	require.Equal(t, int64(1), b.count("SELECT count(*) FROM t"))
}

// waitFor waits until a query returns true.
func waitFor(ctx context.Context, address, query string) error {
	c, err := pgx.Connect(ctx, address)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	for {
		var is bool
		if err := c.QueryRow(ctx, query).Scan(&is); err != nil || is {
			return err
		}
	}
}

// The state of the SQL transaction is checked before COMMIT. If something has ended
// it, the view stops and says so.
func TestEndedTransactionIsNotCommitted(t *testing.T) {
	b := newBench(t, migrated(t))
	err := b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
		return tx.h.s.sendText(ctx, "COMMIT") // as nothing that handlers can reach does
	})
	require.ErrorIs(t, err, applier.ErrImplicitCommit)
}

// A handler hides an error. The test does this with every method that can fail.
func TestSwallowedErrorsRollBack(t *testing.T) {
	b := newBench(t, migrated(t))
	b.exec("INSERT INTO t VALUES (1, 0)")
	for name, bad := range map[string]func(ctx context.Context, tx *Tx){
		"queue":  func(ctx context.Context, tx *Tx) { _ = tx.Queue(ctx, "INSERT INTO t VALUES (1, 0)") },
		"exec":   func(ctx context.Context, tx *Tx) { _, _ = tx.Exec(ctx, "INSERT INTO t VALUES (1, 0)") },
		"query":  func(ctx context.Context, tx *Tx) { _, _ = tx.Query(ctx, "INSERT INTO t VALUES (1, 0) RETURNING id") },
		"unread": func(ctx context.Context, tx *Tx) { _, _ = tx.Query(ctx, "SELECT 1/(n-n) FROM t") },
		"row":    func(ctx context.Context, tx *Tx) { tx.QueryRow(ctx, "INSERT INTO t VALUES (1, 0) RETURNING id") },
		"copy": func(ctx context.Context, tx *Tx) {
			_, _ = tx.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"id", "n"}, pgx.CopyFromRows([][]any{{int64(1), int64(0)}}))
		},
		"no text":  func(ctx context.Context, tx *Tx) { _ = tx.Queue(ctx, "INSERT INTO nowhere VALUES (1)") },
		"argument": func(ctx context.Context, tx *Tx) { _ = tx.Queue(ctx, "INSERT INTO t VALUES ($1, 0)", "not a number") },
		"batch": func(ctx context.Context, tx *Tx) {
			var q pgx.Batch
			q.Queue("INSERT INTO t VALUES (2, 0)")
			q.Queue("INSERT INTO t VALUES (1, 0)")
			_ = tx.SendBatch(ctx, &q).Close()
		},
		"open batch": func(ctx context.Context, tx *Tx) {
			var q pgx.Batch
			q.Queue("INSERT INTO t VALUES (1, 0)")
			tx.SendBatch(ctx, &q)
		},
	} {
		t.Run(name, func(t *testing.T) {
			err := b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
				bad(ctx, tx)
				return nil
			})
			require.Error(t, err)
			f, _ := b.Fault(err)
			require.False(t, f.Class.Transient(), "%v", err)
			require.Equal(t, waltz.None, b.mark())
			require.Equal(t, int64(1), b.count("SELECT count(*) FROM t"))
		})
	}
	require.NoError(t, b.step(waltz.None, insert(2)), "and the connections are fine")
}

// The package leaves nothing behind in the server's processes, and notices a pooler.
func TestNothingIsLeftBehindAPooler(t *testing.T) {
	pg := servers.PostgreSQL(t)
	bouncer := dbtest.PgBouncer(t, pg, "transaction")
	address := pg.NewDatabase(t)
	require.False(t, newBench(t, migrated(t)).pooled)
	b := newBench(t, through(t, address, bouncer.Addr())+"&default_query_exec_mode=exec")
	require.True(t, b.pooled)
	for i := range 20 {
		old := waltz.ID(i - 1)
		require.Error(t, b.step(old, func(ctx context.Context, tx *Tx) error {
			if err := insert(i)(ctx, tx); err != nil {
				return err
			}
			return tx.Queue(ctx, "INSERT INTO t VALUES ($1, 666)", i+1000)
		}))
		require.NoError(t, b.step(old, insert(i)))
		require.NoError(t, b.Snapshot(t.Context(), b.row.Ref, "", func(ctx context.Context, s *Snapshot, at txcontext.State) error {
			require.Equal(t, old+1, at.Mark)
			var n int
			require.NoError(t, s.QueryRow(ctx, "SELECT count(*) FROM t WHERE id >= $1", 0).Scan(&n))
			require.Equal(t, i+1, n)
			return nil
		}))
	}
	require.Zero(t, b.count("SELECT count(*) FROM pg_prepared_statements WHERE name LIKE 'waltz%'"))
	var timeout string
	require.NoError(t, b.conn.QueryRow(t.Context(), "SHOW lock_timeout").Scan(&timeout))
	require.Equal(t, "0", timeout)
}
