package tables

import (
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// TextMax is the largest size of a text in bytes that the tables can store on every
// database.
const TextMax = 1<<16 - 1

// DeadSince implements [driver.Database].
func (t *Tables) DeadSince(ctx context.Context, v driver.Identity, window time.Duration) (n int, err error) {
	err = t.each(ctx, t.DB, `
SELECT count(*) FROM waltz_dead_letters
WHERE name = ? AND version = ? AND attempts = 1 AND failed_at > {now} - {milliseconds}`,
		[]any{v.Name, v.Version, window.Milliseconds()}, func(found *sql.Rows) error { return found.Scan(&n) })
	return n, err
}

// List implements [driver.Letters].
func (t *Tables) List(ctx context.Context, r driver.Ref, q driver.LetterQuery) ([]driver.Letter, error) {
	data, discarded := "NULL", " AND state <> 'discarded'"
	if q.Data {
		data = "data"
	}
	if q.Discarded {
		discarded = ""
	}
	if q.OnlyDiscarded {
		discarded = " AND state = 'discarded'"
	}
	where := ofPartition + ` AND transaction_id >= ?` + discarded + ` ORDER BY transaction_id LIMIT ?`
	return t.letters(ctx, t.DB, data, where, r.Name, r.Version, int(r.Partition), int64(q.From), q.Limit)
}

// letters reads letters. data is the expression for their data.
func (t *Tables) letters(ctx context.Context, q sqltable.Handle, data, where string, args ...any) (letters []driver.Letter, err error) {
	query := `
SELECT {partition}, transaction_id, state, header, kind, business_key, view_keys, ` + data + `, length(data), committed_at,
	error_class, error_code, error, instance, failed_at, attempts, reason, changed_by
FROM waltz_dead_letters ` + where
	err = t.each(ctx, q, query, args, func(found *sql.Rows) error {
		l := driver.Letter{}
		err := found.Scan(&l.Partition, &l.ID, &l.State, &l.Header, &l.Kind, &l.Key, &l.ViewKeys, &l.Data, &l.DataLen, instant{&l.Time, time.Microsecond},
			&l.Class, &l.Code, &l.Text, &l.Instance, instant{&l.FailedAt, time.Millisecond}, &l.Attempts, &l.Reason, &l.ChangedBy)
		letters = append(letters, l)
		return err
	})
	return letters, err
}

const ofPartition = `
WHERE name = ? AND version = ? AND {partition} = ?`

// Ask implements [driver.Letters].
func (t *Tables) Ask(ctx context.Context, r driver.Ref, first, last waltz.ID, by string) (int, error) {
	return t.change(ctx, r, 0, `UPDATE waltz_dead_letters SET state = 'retry', changed_by = ?`+ofPartition+` AND transaction_id BETWEEN ? AND ? AND state IN ('dead', 'retry')`+notHole,
		Fit(by, 100), r.Name, r.Version, int(r.Partition), int64(first), int64(last))
}

// Discard implements [driver.Letters].
func (t *Tables) Discard(ctx context.Context, r driver.Ref, id waltz.ID, reason, by string) (bool, error) {
	n, err := t.change(ctx, r, 1, `UPDATE waltz_dead_letters SET state = 'discarded', reason = ?, changed_by = ?`+ofPartition+` AND transaction_id = ? AND state <> 'discarded'`+notHole,
		Fit(reason, TextMax), Fit(by, 100), r.Name, r.Version, int(r.Partition), int64(id))
	return n > 0, err
}

// change executes a query that changes letters, and raises the epoch, so that the applier
// notices. closed is the number of letters that are no longer open. Like every step,
// change locks the row of the mark first. So nobody waits for that row while holding
// locks on letters. If there was nothing to change, it rolls everything back.
func (t *Tables) change(ctx context.Context, r driver.Ref, closed int, query string, args ...any) (changed int, err error) {
	err = t.transaction(ctx, func(x *tx) error {
		if _, err := x.exec(`UPDATE waltz_high_water_marks SET epoch = epoch + 1, open_letters = open_letters - ?, updated_at = {now} WHERE `+isRow, WithRow(r, closed)...); err != nil {
			return err
		}
		n, err := x.exec(query, args...)
		if err == nil && n == 0 {
			err = errUnchanged
		}
		changed = int(n)
		return err
	})
	if err != nil {
		return 0, err
	}
	return changed, nil
}

// Failed implements [driver.Database].
func (t *Tables) Failed(ctx context.Context, r driver.Ref, epoch int64, l driver.Letter) error {
	return t.transaction(ctx, func(x *tx) error {
		n, err := x.exec(`UPDATE waltz_high_water_marks SET updated_at = {now} WHERE epoch = ? AND `+isRow, WithRow(r, epoch)...)
		if err == nil && n == 0 {
			err = driver.ErrLost
		}
		if err != nil {
			return err
		}
		_, err = x.exec(`
UPDATE waltz_dead_letters SET state = 'dead', error_class = ?, error_code = ?, error = ?, instance = ?, failed_at = {now}, attempts = attempts + 1`+ofPartition+`
	AND transaction_id = ? AND state IN ('held', 'retry')`,
			l.Class, Fit(l.Code, 64), Fit(l.Text, TextMax), Fit(l.Instance, 100), r.Name, r.Version, int(r.Partition), int64(l.ID))
		return err
	})
}
