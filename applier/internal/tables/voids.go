package tables

import (
	"bytes"
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

const (
	ofLetter    = ofPartition + ` AND transaction_id = ?`
	closeLetter = `UPDATE waltz_dead_letters SET state = 'discarded', error_code = ?, reason = ?, changed_by = ?` + ofLetter
)

// Void implements [driver.Letters].
func (t *Tables) Void(ctx context.Context, r driver.Ref, l driver.Letter, handled bool) (code string, err error) {
	err = t.transaction(ctx, func(x *tx) (err error) {
		code = ""
		if _, err := x.exec(noteDiscard, int64(l.ID-1), r.Name, r.Version, int(r.Partition)); err != nil {
			return err
		}

		code, err = t.void(ctx, x, r, l, handled)
		if err == nil && code == "" {
			return errUnchanged
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return code, nil
}

// void does the work of Void, while the mark is locked.
func (t *Tables) void(ctx context.Context, x *tx, r driver.Ref, l driver.Letter, handled bool) (code string, _ error) {
	var mark waltz.ID
	err := t.each(ctx, x, `SELECT high_water_mark FROM waltz_high_water_marks WHERE `+isRow, WithRow(r), func(found *sql.Rows) error { return found.Scan(&mark) })
	if err != nil {
		return "", err
	}
	letter := []any{r.Name, r.Version, int(r.Partition), int64(l.ID)}
	stored, err := t.letters(ctx, x, "data", ofLetter, letter...)
	if err != nil {
		return "", err
	}

	if len(stored) == 0 {
		if l.ID <= mark {
			l.Data = nil // without it, an earlier release can't copy the letter into a rebuild
			if handled {
				l.Code = viewstate.CodeVoidApplied
			}
		}
		return l.Code, t.insertDiscard(x, r.Name, r.Version, l)
	}

	old := &stored[0]
	sameTransaction := old.Header == l.Header && (l.Skipped || bytes.Equal(old.Data, l.Data))
	confirms := l.Code == viewstate.CodeVoid && old.Code != viewstate.CodeVoid && old.Code != viewstate.CodeVoidApplied
	switch {
	case old.Code == driver.CodeHole:
		return "", nil
	case l.ID > mark && !sameTransaction: // the letter is that of a transaction which the log has lost
		if _, err := x.exec(`DELETE FROM waltz_dead_letters`+ofLetter, letter...); err != nil {
			return "", err
		}
		return l.Code, t.insertDiscard(x, r.Name, r.Version, l)
	case old.State != driver.LetterDiscarded:
		if _, err := x.exec(`UPDATE waltz_high_water_marks SET open_letters = open_letters - 1 WHERE `+isRow, WithRow(r)...); err != nil {
			return "", err
		}
	case !confirms:
		return "", nil
	}

	_, err = x.exec(closeLetter, append([]any{l.Code, Fit(l.Reason, TextMax), Fit(l.ChangedBy, 100)}, letter...)...)
	return l.Code, err
}

// Repaired implements [driver.Letters].
func (t *Tables) Repaired(ctx context.Context, r driver.Ref, id waltz.ID, reason, by string) (bool, error) {
	n, err := t.change(ctx, r, 0, closeLetter+` AND error_code = ?`,
		viewstate.CodeVoid, Fit(reason, TextMax), Fit(by, 100), r.Name, r.Version, int(r.Partition), int64(id), viewstate.CodeVoidApplied)
	return n > 0, err
}
