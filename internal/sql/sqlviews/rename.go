package sqlviews

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// rename is a change of a view's name.
type rename struct{ from, to string }

func (r rename) String() string {
	return sqldialect.MySQL.Quote(r.from) + " TO " + sqldialect.MySQL.Quote(r.to)
}

// swap renames views on MariaDB and MySQL in one step: first those that readers use, then those that
// take their names. If readers are in the way, the error is an [ErrInUse].
//
// While RENAME holds one view and waits for another, a reader that goes the other way is ended as a
// deadlock, or restarted with the old views that it has opened. So MariaDB first looks for a moment in
// which it need not wait. Then, and on MySQL, which has no such option, long transactions are waited
// for on one view at a time.
func swap(ctx context.Context, db *sql.DB, used, staged []rename) error {
	all := "RENAME TABLE " + xslices.Join(slices.Concat(used, staged), ", ", rename.String)
	if len(used) < 2 {
		return brieflyMySQL(ctx, db, []string{all})
	}
	var maria bool
	if err := db.QueryRowContext(ctx, "SELECT version() LIKE '%MariaDB%'").Scan(&maria); err != nil {
		return err
	}
	for began := time.Now(); maria && ctx.Err() == nil && time.Since(began) < LockWait; {
		// An error that is not about a lock comes again below.
		if _, err := db.ExecContext(ctx, "SET STATEMENT lock_wait_timeout = 0 FOR "+all); err == nil {
			return nil
		}
	}
	return brieflyMySQL(ctx, db, append(drains(used), all))
}

// drains returns statements that wait for the readers of one view each, and change nothing.
func drains(used []rename) (statements []string) {
	for _, r := range used {
		statements = append(statements, "RENAME TABLE "+r.String()+", "+rename{from: r.to, to: r.from}.String())
	}
	return statements
}
