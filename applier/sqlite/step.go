package sqlite

import (
	"context"
	"strings"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// compareAndSet is the first statement of every step. If the mark or the epoch is not
// the expected one, the step changes nothing.
const compareAndSet = `
UPDATE waltz_high_water_marks AS m SET
	high_water_mark = ?, owner = ?, lease_until = 0, stamp = ?,
	applied = applied + ?, open_letters = open_letters + ?, skipped = skipped + ?, meaning_hash = ?,
	state = 'applying', last_error_code = '', updated_at = ` + now + `
WHERE high_water_mark = ? AND ? IN (0, stamp) AND ` + tables.Unchanged

// extendLease is the last statement of a step with a lease.
const extendLease = `UPDATE waltz_high_water_marks SET lease_until = ` + now + ` + ? WHERE number = ?`

// countPassed stores driver.Change.Passed.
const countPassed = `UPDATE waltz_view_kinds SET detail = detail + ? WHERE name = ? AND version = ? AND header = ? AND fact = '` + string(viewstate.Counted) + `'`

// raiseEpoch is the first statement of a step that changes letters and not the mark.
// The new epoch stops instances that still have an old list of the letters.
const raiseEpoch = `UPDATE waltz_high_water_marks AS m SET epoch = epoch + 1, open_letters = open_letters - ?, updated_at = ` + now + ` WHERE ` + tables.Unchanged

// perform does everything between BEGIN and COMMIT (I7).
func perform(ctx context.Context, s *session, step *driver.Step[Tx]) error {
	if err := begin(s, step); err != nil {
		return err
	}
	reached(step, driver.StageMarked)
	h := s.handle(ctx, func() { reached(step, driver.StageStatement) })
	if err := h.End(step.Work(ctx, Tx{h})); err != nil {
		return err
	}
	if err := storeKeys(s, step); err != nil {
		return err
	}
	if err := insertLetters(s, step); err != nil {
		return err
	}
	if step.Bookkeeping != "" {
		if _, err := s.exec(step.Bookkeeping); err != nil {
			return err
		}
	}
	if step.Passed > 0 {
		if _, err := s.exec(countPassed, step.Passed, step.Name, step.Version, int(step.Partition)); err != nil {
			return err
		}
	}
	if step.Lease > 0 {
		if _, err := s.exec(extendLease, step.Lease.Milliseconds(), step.Number); err != nil {
			return err
		}
	}
	reached(step, driver.StageWorked)
	return nil
}

func reached(step *driver.Step[Tx], at driver.Stage) {
	if step.Reached != nil {
		step.Reached(at)
	}
}

// begin does the compare-and-set of a step. If the step applies letters, it deletes
// them.
func begin(s *session, step *driver.Step[Tx]) error {
	if step.Retried != nil {
		if err := expectOne(s, raiseEpoch, tables.Expecting(step, len(step.Retried))...); err != nil {
			return err
		}
		return deleteLetters(s, step)
	}
	return expectOne(s, compareAndSet, tables.Expecting(step,
		int64(step.New), step.Owner, int64(step.Stamp), step.Transactions, len(step.Letters), step.Skipped, step.Release,
		int64(step.Old), int64(step.OldStamp))...)
}

// expectOne executes a statement that must change one row. If it doesn't, another
// instance was faster.
func expectOne(s *session, query string, args ...any) error {
	n, err := s.exec(query, args...)
	if err != nil {
		return err
	}
	if n == 0 {
		return driver.ErrLost
	}
	return nil
}

// keyRows is the number of keys that one statement stores.
const keyRows = 50

// insertKeys returns the statement that stores n keys. If a key exists already, its
// first transaction stays.
func insertKeys(n int) string {
	return "INSERT INTO waltz_keys (number, business_key, transaction_id) VALUES (?1, ?, ?)" +
		strings.Repeat(", (?1, ?, ?)", n-1) + " ON CONFLICT DO NOTHING"
}

var (
	insertMany = insertKeys(keyRows)
	insertOne  = insertKeys(1)
)

func storeKeys(s *session, step *driver.Step[Tx]) error {
	keys := step.Keys
	args := make([]any, 0, 1+2*keyRows)
	for len(keys) > 0 {
		n, query := 1, insertOne
		if len(keys) >= keyRows {
			n, query = keyRows, insertMany
		}
		args = append(args[:0], step.Number)
		for _, k := range keys[:n] {
			args = append(args, k.Key, int64(k.ID))
		}
		if _, err := s.exec(query, args...); err != nil {
			return err
		}
		keys = keys[n:]
	}
	return nil
}

const (
	insertLetter = `
INSERT INTO waltz_dead_letters (name, version, partition, transaction_id, state, header, kind, business_key, view_keys, data, committed_at,
	error_class, error_code, error, instance, failed_at, attempts, reason, changed_by)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ` + now + `, ?, '', '')`
	deleteLetter = `
DELETE FROM waltz_dead_letters
WHERE name = ? AND version = ? AND partition = ? AND transaction_id = ? AND state IN ('held', 'retry')`
)

func insertLetters(s *session, step *driver.Step[Tx]) error {
	for i := range step.Letters {
		l := &step.Letters[i]
		data := l.Data
		if data == nil {
			data = []byte{}
		}
		_, err := s.exec(insertLetter,
			step.Name, step.Version, int(step.Partition), int64(l.ID), string(l.State), int(l.Header), l.Kind, l.Key, l.ViewKeys, data, l.Time.UnixMicro(),
			l.Class, l.Code, l.Text, l.Instance, l.Attempts)
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteLetters deletes the letters that the step applies. If a letter is gone, or
// must not be tried, somebody else has decided about it.
func deleteLetters(s *session, step *driver.Step[Tx]) error {
	for _, id := range step.Retried {
		if err := expectOne(s, deleteLetter, step.Name, step.Version, int(step.Partition), int64(id)); err != nil {
			return err
		}
	}
	return nil
}
