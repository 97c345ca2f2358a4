package migrations

import (
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"path"
	"regexp"

	"github.com/pressly/goose/v3"
)

var (
	noTransaction     = regexp.MustCompile(`(?im)^--\s*\+goose\s+NO TRANSACTION`)
	downSection       = regexp.MustCompile(`(?ims)^--\s*\+goose\s+Down.*`)
	sqlComment        = regexp.MustCompile(`(?s:/\*.*?\*/)|(?:--|#).*`)
	locksMarks        = regexp.MustCompile(`(?i)\bwaltz_high_water_marks\b[^;]*\bFOR\s+UPDATE\b`)
	beginsTransaction = regexp.MustCompile(`(?i)\b(START\s+TRANSACTION|BEGIN|autocommit)\b`)
)

// checkMarkLocks refuses a pending file that means to hold off the applier, but would lose its lock at once.
// PostgreSQL itself refuses a LOCK TABLE outside a transaction.
func (p Program) checkMarkLocks(ctx context.Context, db *sql.DB, own *goose.Provider) error {
	if p.Dialect != MySQL {
		return nil
	}
	all, err := own.Status(ctx)
	if err != nil {
		return fmt.Errorf("check the program's migrations: %w", err)
	}

	for _, m := range all {
		if m.State != goose.StatePending || m.Source.Type != goose.TypeSQL {
			continue
		}
		text, err := fs.ReadFile(p.Files, path.Join(p.Folder, m.Source.Path))
		if err != nil {
			return fmt.Errorf("check the program's migrations: %w", err)
		}
		if !losesMarkLock(string(text)) {
			continue
		}

		// A new database, as for a rebuild or a verification, runs all old files, and has no applier to hold off.
		var marks int
		if err := db.QueryRowContext(ctx, "SELECT count(*) FROM waltz_high_water_marks").Scan(&marks); err != nil {
			return fmt.Errorf("check the program's migrations: %w", err)
		}
		if marks > 0 {
			return fmt.Errorf("migrate the program's tables: %s locks waltz_high_water_marks outside a transaction, so the lock would end at once, and not hold off the applier: "+
				"remove its line \"-- +goose NO TRANSACTION\", and move any DDL into another file", m.Source.Path)
		}
	}
	return nil
}

// losesMarkLock reports whether the Up section of a file locks the high-water marks outside a transaction.
func losesMarkLock(file string) bool {
	up := sqlComment.ReplaceAllString(downSection.ReplaceAllString(file, ""), "")
	lock := locksMarks.FindStringIndex(up)
	if lock == nil || !noTransaction.MatchString(file) {
		return false
	}
	return !beginsTransaction.MatchString(up[:lock[0]])
}
