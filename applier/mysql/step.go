package mysql

import (
	"context"
	"errors"
	"time"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/merge"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// compareAndSet is the first statement of every step. If the mark or the epoch is not
// the expected one, the step changes nothing.
const compareAndSet = "UPDATE waltz_high_water_marks m SET\n" +
	"	high_water_mark = ?, owner = ?, lease_until = " + never + ", stamp = -1 - ?,\n" +
	"	applied = applied + ?, open_letters = open_letters + ?, skipped = skipped + ?, meaning_hash = ?,\n" +
	"	state = 'applying', last_error_code = '', updated_at = " + now + "\n" +
	"WHERE high_water_mark = ? AND ? IN (0, stamp) AND " + tables.Unchanged

// raiseEpoch is the first statement of a step that changes letters and not the mark.
// The new epoch stops instances that still have an old list of the letters.
const raiseEpoch = "UPDATE waltz_high_water_marks m SET epoch = epoch + 1, stamp = -1 - stamp, open_letters = open_letters - ?, updated_at = " + now + " WHERE " + tables.Unchanged

// finish is the last statement of every step. It stores the real stamp, and begins a
// new lease. Before that, the stamp is negative. So if something commits the step
// before its end, the row shows that the view is damaged, and nobody applies anything
// to it any more.
const finish = "UPDATE waltz_high_water_marks SET " + finished + " WHERE number = ?"

const finished = "stamp = -1 - stamp, lease_until = IF(? > 0, " + now + " + INTERVAL ? MICROSECOND, lease_until)"

// finishCounting is like finish, and also stores driver.Change.Passed, because a sink has no pipeline.
const finishCounting = "UPDATE waltz_high_water_marks m LEFT JOIN waltz_view_kinds k\n" +
	"	ON k.name = ? AND k.version = ? AND k.header = ? AND k.fact = '" + string(viewstate.Counted) + "'\n" +
	"SET k.detail = CAST(k.detail AS SIGNED) + ?, " + finished + " WHERE m.number = ?"

// Apply implements driver.Database.
func (d *database) Apply(ctx context.Context, step *driver.Step[*Tx]) error {
	for {
		if err := d.apply(ctx, step); !errors.Is(err, merge.ErrNoticed) {
			return err
		}
	}
}

func (d *database) apply(ctx context.Context, step *driver.Step[*Tx]) error {
	c, err := connect(ctx, d.writes)
	if err != nil {
		return err
	}
	defer c.release(ctx)
	c.pipe = pipeline{on: c.link.multi && !step.Decisive, staged: step.Reached != nil, sentAt: time.Now()}

	if err := c.begin(ctx, "START TRANSACTION"); err != nil {
		return err
	}
	if err := d.perform(ctx, c, step); err != nil {
		return endedEarly(err)
	}
	if err := c.commit(ctx); err != nil {
		return endedEarly(err)
	}
	reached(step, driver.StageCommitted)
	return nil
}

// perform does everything between START TRANSACTION and COMMIT (I7).
func (d *database) perform(ctx context.Context, c *conn, step *driver.Step[*Tx]) error {
	if err := begin(ctx, c, step); err != nil {
		return err
	}
	if _, err := c.send(ctx, setSavepoint); err != nil {
		return err
	}
	reached(step, driver.StageMarked)
	tx := d.tx(ctx, c, func() { reached(step, driver.StageStatement) })
	err := tx.h.End(step.Work(ctx, tx))
	if c.pipe.failed != nil { // the handler that has got this error may have classified what was another one's
		return c.pipe.failed
	}
	if err != nil {
		return err
	}
	if err := d.storeKeys(ctx, c, step); err != nil {
		return err
	}
	if err := insertLetters(ctx, c, step); err != nil {
		return err
	}
	if step.Bookkeeping != "" {
		if _, err := c.send(ctx, step.Bookkeeping); err != nil {
			return err
		}
	}
	if c.pipe.staged {
		if err := c.flush(); err != nil {
			return err
		}
	}
	reached(step, driver.StageWorked)
	if err := c.stillOpen(ctx); err != nil {
		return err
	}
	lease := step.Lease.Microseconds()
	query, args := finish, []any{lease, lease, step.Number}
	if step.Passed > 0 {
		query, args = finishCounting, append([]any{step.Name, step.Version, int(step.Partition), step.Passed}, args...)
	}
	if _, err := c.send(ctx, query, args...); err != nil {
		return err
	}

	// An error of COMMIT must not look like one of a statement, unless the applier then tries smaller steps.
	if step.Transactions == 0 {
		return c.flush()
	}
	return nil
}

func reached(step *driver.Step[*Tx], at driver.Stage) {
	if step.Reached != nil {
		step.Reached(at)
	}
}

// begin does the compare-and-set of a step. If the step applies letters, it deletes
// them.
func begin(ctx context.Context, c *conn, step *driver.Step[*Tx]) error {
	if step.Retried != nil {
		if err := expectOne(ctx, c, raiseEpoch, tables.Expecting(step, len(step.Retried))...); err != nil {
			return err
		}
		return deleteLetters(ctx, c, step)
	}
	return expectOne(ctx, c, compareAndSet, tables.Expecting(step,
		int64(step.New), step.Owner, int64(step.Stamp), step.Transactions, len(step.Letters), step.Skipped, step.Release,
		int64(step.Old), int64(step.OldStamp))...)
}

// lockTimeout is the error number for a row that somebody else has locked for too
// long.
const lockTimeout = 1205

// expectOne executes a statement that must find one row. If it doesn't, or if another
// instance keeps the row locked for too long, the error is ErrLost.
func expectOne(ctx context.Context, c *conn, query string, args ...any) error {
	answer, err := c.send(ctx, query, args...)
	if err == nil {
		err = c.flush()
	}
	if e, is := errors.AsType[*mysql.MySQLError](err); is && e.Number == lockTimeout {
		return driver.ErrLost
	}
	if err != nil {
		return err
	}
	if answer.Rows == 0 {
		return driver.ErrLost
	}
	return nil
}

// keyRows stores keys. If a key exists already, its first transaction stays.
var keyRows = Upsert{Table: "waltz_keys", Key: []string{"number", "business_key"}, Keep: []string{"transaction_id"}}

func (d *database) storeKeys(ctx context.Context, c *conn, step *driver.Step[*Tx]) error {
	if len(step.Keys) == 0 || step.Retried != nil {
		return nil
	}
	rows := keyRows.rows(c.facts.server, c.facts.statementMax())
	rows.binary = true // the column compares bytes, too
	for _, k := range step.Keys {
		rows.Add(step.Number, []byte(k.Key), int64(k.ID))
	}
	return rows.each(func(query string, _ int) error {
		_, err := c.send(ctx, query)
		return err
	})
}

const (
	insertLetter = "INSERT INTO waltz_dead_letters (name, version, `partition`, transaction_id, state, header, kind, business_key, view_keys, data, committed_at,\n" +
		"	error_class, error_code, error, instance, failed_at, attempts, reason, changed_by)\n" +
		"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, " + now + ", ?, '', '')"
	deleteLetter = "DELETE FROM waltz_dead_letters\n" +
		"WHERE name = ? AND version = ? AND `partition` = ? AND transaction_id = ? AND state IN ('held', 'retry')"
)

func insertLetters(ctx context.Context, c *conn, step *driver.Step[*Tx]) error {
	for i := range step.Letters {
		l := &step.Letters[i]
		data := l.Data
		if data == nil {
			data = []byte{}
		}
		_, err := c.send(ctx, insertLetter,
			step.Name, step.Version, int(step.Partition), int64(l.ID), string(l.State), int(l.Header), tables.Fit(l.Kind, 255), []byte(l.Key), tables.Fit(l.ViewKeys, 1<<24-1), data, l.Time.UTC().Truncate(time.Microsecond),
			l.Class, tables.Fit(l.Code, 64), tables.Fit(l.Text, tables.TextMax), tables.Fit(l.Instance, 100), l.Attempts)
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteLetters deletes the letters that the step applies. If a letter is gone, or
// must not be tried, somebody else has decided about it.
func deleteLetters(ctx context.Context, c *conn, step *driver.Step[*Tx]) error {
	for _, id := range step.Retried {
		if err := expectOne(ctx, c, deleteLetter, step.Name, step.Version, int(step.Partition), int64(id)); err != nil {
			return err
		}
	}
	return nil
}
