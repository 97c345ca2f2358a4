package mysql

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/waltz"
)

// danger is a database with a few rows. The tests first show that InnoDB can commit a
// mark without its data. Then they show that the package prevents that.
type danger struct {
	t    *testing.T
	db   *sql.DB // of the test's own
	d    *database
	rows []driver.Row
}

func newDanger(t *testing.T) *danger {
	url := servers.MariaDB(t).NewDatabase(t) + "?innodb_lock_wait_timeout=1"
	w := &danger{t: t, db: migrated(t, url)}
	w.must("CREATE TABLE effects (id bigint PRIMARY KEY, n bigint NOT NULL)")
	w.must("INSERT INTO effects VALUES (7, 0), (8, 0)")
	var err error
	w.d, err = open(t.Context(), url, applier.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.d.Close()) })
	w.rows, err = w.d.Load(t.Context(), driver.Identity{Name: "danger", Version: 1, LogID: "log"}, 2, nil)
	require.NoError(t, err)
	return w
}

func (w *danger) must(query string, args ...any) {
	w.t.Helper()
	_, err := w.db.Exec(query, args...)
	require.NoError(w.t, err)
}

func (w *danger) count(query string, args ...any) (n int64) {
	w.t.Helper()
	require.NoError(w.t, w.db.QueryRow(query, args...).Scan(&n))
	return n
}

func (w *danger) mark(p int) int64 {
	w.t.Helper()
	return w.count("SELECT high_water_mark FROM waltz_high_water_marks WHERE `partition` = ?", p)
}

// other returns another client's connection.
func (w *danger) other() *sql.Conn {
	w.t.Helper()
	c, err := w.db.Conn(w.t.Context())
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = c.Close() })
	return c
}

// naively does what a program without this package's protection would do. It executes
// the statements, ignores their errors, and updates the mark. It ends with COMMIT, or
// with the statement end.
func (w *danger) naively(c *sql.Conn, end string, statements ...string) (errs []error) {
	for _, query := range append(append([]string{"START TRANSACTION"}, statements...), end) {
		_, err := c.ExecContext(w.t.Context(), query)
		errs = append(errs, err)
	}
	return errs
}

const moveMark = "UPDATE waltz_high_water_marks SET high_water_mark = 0 WHERE `partition` = 0"

// reset undoes what naively has done.
func (w *danger) reset() {
	w.must("DELETE FROM effects WHERE id > 8")
	w.must("UPDATE effects SET n = 0")
	w.must("UPDATE waltz_high_water_marks SET high_water_mark = -1, stamp = 0")
}

// apply does a step whose handler ignores all errors.
func (w *danger) apply(p int, work func(ctx context.Context, tx *Tx)) error {
	return w.d.Apply(w.t.Context(), &driver.Step[*Tx]{
		Ref: w.rows[p].Ref, Old: waltz.None, New: 0, Transactions: 1,
		Work: func(ctx context.Context, tx *Tx) error { work(ctx, tx); return nil },
	})
}

// nothing checks that the step has no effect, and gets none when the connection is
// used again.
func (w *danger) nothing(err error, class applier.Class, code string) {
	w.t.Helper()
	require.Error(w.t, err)
	f, is := w.d.Fault(err)
	require.True(w.t, is)
	require.Equal(w.t, class, f.Class, "%v", err)
	require.Equal(w.t, code, f.Code)
	require.NoError(w.t, w.apply(1, func(context.Context, *Tx) {}), "another partition gets the connection")
	require.Equal(w.t, int64(-1), w.mark(0))
	require.Equal(w.t, int64(0), w.mark(1))
	require.Zero(w.t, w.count("SELECT coalesce(sum(n), 0) FROM effects"))
	require.Equal(w.t, int64(2), w.count("SELECT count(*) FROM effects"))
}

// A duplicate key undoes one statement, and COMMIT would keep the mark (I7).
func TestSwallowedDuplicateKey(t *testing.T) {
	w := newDanger(t)
	const insert, update = "INSERT INTO effects VALUES (7, 100)", "UPDATE effects SET n = n + 1 WHERE id = 8"
	errs := w.naively(w.other(), "COMMIT", moveMark, insert, update)
	require.ErrorContains(t, errs[2], "1062")
	require.NoError(t, errs[4], "COMMIT")
	require.Equal(t, int64(0), w.mark(0), "the mark is there, the data is not")
	require.Zero(t, w.count("SELECT n FROM effects WHERE id = 7"))

	w.reset()
	err := w.apply(0, func(ctx context.Context, tx *Tx) {
		_, _ = tx.ExecContext(ctx, insert)
		_, _ = tx.ExecContext(ctx, update)
	})
	w.nothing(err, applier.ClassData, "1062 ER_DUP_ENTRY")
}

// A lock wait that times out undoes one statement, and COMMIT would keep the mark.
// The same happens if a connection is used again without a ROLLBACK.
func TestSwallowedLockTimeout(t *testing.T) {
	w := newDanger(t)
	const blocked, update = "UPDATE effects SET n = 100 WHERE id = 7", "UPDATE effects SET n = n + 1 WHERE id = 8"
	holder := w.other()
	for _, query := range []string{"START TRANSACTION", "UPDATE effects SET n = 0 WHERE id = 7", "SELECT n FROM effects WHERE id = 7 FOR UPDATE"} {
		_, err := holder.ExecContext(t.Context(), query)
		require.NoError(t, err)
	}
	errs := w.naively(w.other(), "COMMIT", moveMark, blocked, update)
	require.ErrorContains(t, errs[2], "1205")
	require.NoError(t, errs[4], "COMMIT")
	require.Equal(t, int64(0), w.mark(0), "the mark is there, the data is not")
	require.Zero(t, w.count("SELECT n FROM effects WHERE id = 7"))

	w.must("UPDATE effects SET n = 0 WHERE id = 8")
	w.must("UPDATE waltz_high_water_marks SET high_water_mark = -1, stamp = 0")
	err := w.apply(0, func(ctx context.Context, tx *Tx) {
		_, _ = tx.ExecContext(ctx, blocked)
		_, _ = tx.ExecContext(ctx, update)
	})
	w.nothing(err, applier.ClassRetry, "1205 ER_LOCK_WAIT_TIMEOUT")
}

// deadlock makes a deadlock in which this connection is the victim. Its last
// statement closes the circle, and the other connection has written more.
func (w *danger) deadlock(run func(then func())) {
	heavy := w.other()
	for _, query := range []string{
		"START TRANSACTION", "INSERT INTO effects WITH RECURSIVE s (i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM s WHERE i < 400) SELECT i, 0 FROM s",
		"UPDATE effects SET n = n + 0 WHERE id = 7", "SELECT n FROM effects WHERE id = 7 FOR UPDATE",
	} {
		_, err := heavy.ExecContext(context.Background(), query)
		require.NoError(w.t, err)
	}
	waited := make(chan error, 1)
	run(func() {
		go func() {
			_, err := heavy.ExecContext(context.Background(), "UPDATE effects SET n = n + 0 WHERE id = 8")
			waited <- err
		}()
		require.Eventually(w.t, func() bool {
			return w.count("SELECT count(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'") > 0
		}, patience, 150*time.Millisecond) // the server refreshes this table only if nobody has read it for 100 ms
	})
	require.NoError(w.t, <-waited)
	_, err := heavy.ExecContext(context.Background(), "ROLLBACK")
	require.NoError(w.t, err)
}

// The victim of a deadlock has lost its SQL transaction. Its next statements would be
// committed one by one.
func TestSwallowedDeadlock(t *testing.T) {
	w := newDanger(t)
	const mine, victim, after = "UPDATE effects SET n = n + 1 WHERE id = 8", "UPDATE effects SET n = n + 1 WHERE id = 7", "INSERT INTO effects VALUES (9, 1)"
	naive := w.other()
	w.deadlock(func(then func()) {
		require.NoError(t, w.naively(naive, "SELECT 1", mine)[1])
		then()
		_, err := naive.ExecContext(t.Context(), victim)
		require.ErrorContains(t, err, "1213")
		for _, query := range []string{after, moveMark, "ROLLBACK"} {
			_, err := naive.ExecContext(t.Context(), query)
			require.NoError(t, err)
		}
	})
	require.Equal(t, int64(0), w.mark(0), "the mark was committed at once, whatever came after it")
	require.Zero(t, w.count("SELECT n FROM effects WHERE id = 8"), "the data before it is gone")

	w.reset()
	var err error
	w.deadlock(func(then func()) {
		err = w.apply(0, func(ctx context.Context, tx *Tx) {
			require.NoError(t, waited(tx.ExecContext(ctx, mine)))
			then()
			_, _ = tx.ExecContext(ctx, victim)
			_, _ = tx.ExecContext(ctx, after)
		})
	})
	w.nothing(err, applier.ClassRetry, "1213 ER_LOCK_DEADLOCK")
}

// The same, but the handler returns an error with a text of its own. Nothing was
// committed, so the batch is tried again.
func TestRewordedDeadlockIsTriedAgain(t *testing.T) {
	w := newDanger(t)
	var err error
	w.deadlock(func(then func()) {
		err = w.d.Apply(t.Context(), &driver.Step[*Tx]{
			Ref: w.rows[0].Ref, Old: waltz.None, New: 0, Transactions: 1,
			Work: func(ctx context.Context, tx *Tx) error {
				require.NoError(t, waited(tx.ExecContext(ctx, "UPDATE effects SET n = n + 1 WHERE id = 8")))
				then()
				if e := waited(tx.ExecContext(ctx, "UPDATE effects SET n = n + 1 WHERE id = 7")); e != nil {
					return errors.New("could not apply the order") // as fmt.Errorf with %v
				}
				return nil
			},
		})
	})
	require.NotErrorIs(t, err, driver.ErrImplicitCommit, "nothing has escaped: it was a deadlock")
	w.nothing(err, applier.ClassRetry, "1213 ER_LOCK_DEADLOCK")
}

// An instance waits too long for the mark's row. That is not trouble: another
// instance is working.
func TestMarkLockedByAnother(t *testing.T) {
	w := newDanger(t)
	other := w.other()
	for _, query := range []string{"START TRANSACTION", "SELECT * FROM waltz_high_water_marks WHERE `partition` = 0 FOR UPDATE"} {
		_, err := other.ExecContext(t.Context(), query)
		require.NoError(t, err)
	}
	require.ErrorIs(t, w.apply(0, func(context.Context, *Tx) {}), driver.ErrLost)
}

// DDL commits everything that was done before, and a later ROLLBACK does nothing. A
// handler can't send DDL, so the test hides it from the guard, as a procedure would.
func TestHiddenDDL(t *testing.T) {
	w := newDanger(t)
	const half, ddl = "UPDATE effects SET n = n + 1 WHERE id = 8", "CREATE TABLE hidden (id int)"
	for _, err := range w.naively(w.other(), "ROLLBACK", moveMark, half, ddl) {
		require.NoError(t, err)
	}
	require.Equal(t, int64(0), w.mark(0), "rolled back, and there all the same")
	require.Equal(t, int64(1), w.count("SELECT n FROM effects WHERE id = 8"))

	w.reset()
	w.must("DROP TABLE hidden")
	err := w.apply(0, func(ctx context.Context, tx *Tx) {
		_, _ = tx.ExecContext(ctx, half)
		_, err := tx.c.exec(ctx, ddl)
		require.NoError(t, err)
	})
	require.ErrorIs(t, err, driver.ErrImplicitCommit)
	f, _ := w.d.Fault(err)
	require.Equal(t, applier.ClassBug, f.Class)
}

// After an implicit commit, the view must stop at once, whatever the policy is. Going
// on would hide the damage.
func TestHiddenDDLStopsTheView(t *testing.T) {
	url := servers.MariaDB(t).NewDatabase(t)
	db := migrated(t, url)
	killtest.HitTables(t, db)
	log := killtest.HitLog(1, 10)
	calls := 0
	err := run(t, log, url, applier.Options{Policy: applier.PolicyDeadLetter}, applier.On(killtest.HitKind, func(ctx context.Context, tx *Tx, r waltz.Record[killtest.Hit]) error {
		if r.ID == 5 {
			calls++
			_, err := tx.c.exec(ctx, "CREATE TABLE hidden (id int)")
			require.NoError(t, err)
		}
		return kills.ApplyHit(ctx, tx, r)
	})).stopped()
	require.ErrorIs(t, err, driver.ErrImplicitCommit)
	require.Equal(t, 1, calls)
	var state, code string
	require.NoError(t, db.QueryRow("SELECT state, last_error_code FROM waltz_high_water_marks").Scan(&state, &code))
	require.Equal(t, "stopped", state)
	require.Equal(t, "implicit commit", code)
	_, err = OpenLog(t.Context(), log, url, applier.Options{Name: "hits"}, applier.On(killtest.HitKind, kills.ApplyHit))
	require.ErrorIs(t, err, driver.ErrImplicitCommit, "the next start refuses the view")
}

// MariaDB commits before it notices that DDL is denied. The handler then returns an
// error. That error must not hide that ROLLBACK comes too late (I7).
func TestDeniedDDLStopsTheView(t *testing.T) {
	addr := servers.MariaDB(t).NewDatabase(t)
	db := migrated(t, addr)
	killtest.HitTables(t, db)
	denied := restricted(t, db, addr)
	for _, hide := range []func(error) error{
		func(err error) error { return err },
		func(err error) error { return applier.WithClass(applier.ClassRetry, err) },
		func(error) error { return errors.New("something else") },
	} {
		v := run(t, killtest.HitLog(1, 50), denied, applier.Options{Migrate: applier.MigrateCheck, Policy: applier.PolicyDeadLetter}, applier.On(killtest.HitKind, func(ctx context.Context, tx *Tx, r waltz.Record[killtest.Hit]) error {
			if r.ID == 40 {
				_, err := tx.c.exec(ctx, "CREATE TABLE hidden (id int)")
				require.ErrorContains(t, err, "1142")
				return hide(err)
			}
			return kills.ApplyHit(ctx, tx, r)
		}))
		require.ErrorIs(t, v.stopped(), driver.ErrImplicitCommit)
		var mark, hits int64
		require.NoError(t, db.QueryRow("SELECT high_water_mark, (SELECT count(*) FROM hits) FROM waltz_high_water_marks").Scan(&mark, &hits))
		require.Equal(t, []int64{49, 40}, []int64{mark, hits}, "the damage is done, and the view has stopped")
		killtest.ForgetHits(t, db)
	}
}

// Two partitions lock rows in opposite orders. InnoDB rolls one of them back, and it
// is tried again. Nothing is lost.
func TestDeadlocksAreTriedAgain(t *testing.T) {
	url := servers.MariaDB(t).NewDatabase(t)
	db := migrated(t, url)
	killtest.HitTables(t, db)
	log := appliertest.NewLog("hits", 2)
	v := run(t, log, url, applier.Options{}, applier.On(killtest.HitKind, func(ctx context.Context, tx *Tx, r waltz.Record[killtest.Hit]) error {
		// Rows up in one partition, down in the other.
		for i := range int64(killtest.SumRows) {
			row := i
			if r.Partition == 1 {
				row = killtest.SumRows - 1 - i
			}
			if _, err := tx.ExecContext(ctx, "UPDATE sums SET sum = sum + ? WHERE slot = ?", 0, row); err != nil {
				return err
			}
		}
		return kills.ApplyHit(ctx, tx, r)
	}))
	const n = 300
	retries := func() (n uint64) {
		for _, s := range v.Status() {
			n += s.Retries
		}
		return n
	}
	for i := 0; i < n || retries() == 0; i++ {
		require.Less(t, i, 100*n, "no deadlock came about")
		for p := range 2 {
			killtest.AppendHits(log, waltz.Partition(p), i, i+1)
		}
		v.wait(0, i)
	}
	for p := range 2 {
		end, err := log.HighWaterMark(t.Context(), waltz.Partition(p))
		require.NoError(t, err)
		v.wait(waltz.Partition(p), int(end))
	}
	killtest.ExactHits(t, db, 2)
}
