package tables

import (
	"bytes"
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Discards implements [driver.Letters].
func (t *Tables) Discards(ctx context.Context, name string) ([]driver.Letter, error) {
	const where = `WHERE name = ? AND state = 'discarded' AND error_code NOT LIKE ? ORDER BY {partition}, transaction_id, version`
	return t.letters(ctx, t.DB, "data", where, name, viewstate.CodeVoid+"%")
}

const (
	// noteDiscard raises the epoch, so that a running applier notices.
	noteDiscard = `
UPDATE waltz_high_water_marks SET epoch = epoch + 1,
	last_error_code = CASE WHEN high_water_mark = ? AND last_error_code <> '' AND stamp >= 0 THEN '` + viewstate.CodeDiscarded + `' ELSE last_error_code END` + ofPartition

	insertDiscard = `
INSERT INTO waltz_dead_letters (name, version, {partition}, transaction_id, state, header, kind, business_key, view_keys, data, committed_at,
	error_class, error_code, error, instance, failed_at, attempts, reason, changed_by)
VALUES (?, ?, ?, ?, 'discarded', ?, ?, ?, '', ?, ?, ?, ?, ?, ?, {now}, 0, ?, ?)`
)

// DiscardAhead implements [driver.Letters].
func (t *Tables) DiscardAhead(ctx context.Context, name string, version int, l driver.Letter) error {
	partition := int(l.Partition)
	return t.transaction(ctx, func(x *tx) error {
		if _, err := x.exec(noteDiscard, int64(l.ID-1), name, version, partition); err != nil {
			return err
		}

		stored, err := t.letters(ctx, x, "data", ofPartition+` AND transaction_id = ? AND state = 'discarded'`, name, version, partition, int64(l.ID))
		if err != nil {
			return err
		}
		if len(stored) > 0 && stored[0].Header == l.Header && bytes.Equal(stored[0].Data, l.Data) {
			return errUnchanged
		}

		mark := waltz.None
		err = t.each(ctx, x, `SELECT high_water_mark FROM waltz_high_water_marks`+ofPartition, []any{name, version, partition},
			func(found *sql.Rows) error { return found.Scan(&mark) })
		if err != nil {
			return err
		}
		if mark >= l.ID {
			return driver.ErrLost
		}

		// After a lost tail, a discard of another transaction may have this ID.
		if _, err := x.exec(`DELETE FROM waltz_dead_letters`+ofPartition+` AND transaction_id = ? AND state = 'discarded'`, name, version, partition, int64(l.ID)); err != nil {
			return err
		}
		return t.insertDiscard(x, name, version, l)
	})
}

func (t *Tables) insertDiscard(x *tx, name string, version int, l driver.Letter) error {
	_, err := x.exec(insertDiscard, name, version, int(l.Partition), int64(l.ID), int(l.Header), Fit(l.Kind, 255), t.key(l.Key), append([]byte{}, l.Data...),
		t.time(l.Time), l.Class, Fit(l.Code, 64), Fit(l.Text, TextMax), Fit(l.Instance, 100), Fit(l.Reason, TextMax), Fit(l.ChangedBy, 100))
	return err
}

// ForgetDiscard implements [driver.Letters].
func (t *Tables) ForgetDiscard(ctx context.Context, r driver.Ref, lost waltz.Committed) error {
	const query = `DELETE FROM waltz_dead_letters` + ofPartition + ` AND transaction_id = ? AND state = 'discarded' AND header = ? AND data = ?`
	return t.transaction(ctx, func(x *tx) error {
		_, err := x.exec(query, r.Name, r.Version, int(r.Partition), int64(lost.ID), int(lost.Header), append([]byte{}, lost.Data...))
		return err
	})
}

// key returns the argument for a column with idempotency keys.
func (t *Tables) key(key string) any {
	if t.Dialect == sqldialect.SQLite {
		return key
	}
	return []byte(key)
}

// time returns the argument for the time of a commit.
func (t *Tables) time(at time.Time) any {
	if t.Dialect == sqldialect.SQLite {
		return at.UnixMicro()
	}
	return at.UTC().Truncate(time.Microsecond)
}
