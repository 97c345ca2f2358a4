package viewstate

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// WrittenWithin reports whether an instance has changed a mark of a view within some time, or has the
// lease of one. It uses the database's clock.
func (s Store) WrittenWithin(ctx context.Context, v View, within time.Duration) (bool, error) {
	recent := [...]string{
		sqldialect.SQLite:     `lease_until > unixepoch('subsec') * 1000 OR updated_at > unixepoch('subsec') * 1000 - ?`,
		sqldialect.PostgreSQL: `lease_until > clock_timestamp() OR updated_at > clock_timestamp() - ?::bigint * interval '1 millisecond'`,
		sqldialect.MySQL:      `lease_until > utc_timestamp(3) OR updated_at > utc_timestamp(3) - INTERVAL ? * 1000 MICROSECOND`,
	}[s.dialect]
	var n int64
	query := `SELECT count(*) FROM waltz_high_water_marks WHERE name = ? AND version = ? AND (` + recent + `)`
	err := s.each(ctx, MarksTable, query, []any{v.Name, v.Version, within.Milliseconds()}, []any{&n}, nil)
	return n > 0, err
}

// Invalidate returns the statement that marks a view as damaged, before its tables or keys are removed.
// Instances that run then stop, and no other one starts.
func Invalidate(d sqldialect.Dialect, v View) string {
	return "UPDATE waltz_high_water_marks SET stamp = -1, epoch = epoch + 1" + ofView(d, v)
}

// Forget returns the statements that delete the letters and marks of a view, but not its keys. They
// have no arguments, so that they can be sent together with others.
func Forget(d sqldialect.Dialect, v View) []string {
	return []string{"DELETE FROM waltz_dead_letters" + ofView(d, v), "DELETE FROM waltz_high_water_marks" + ofView(d, v)}
}

// ForgetIfMigrated is like [Forget], and also removes a sink's version from the registry. It is for a script that may
// run before Waltz's tables exist. Its statements need one connection. On SQLite, they can't be conditional.
func ForgetIfMigrated(d sqldialect.Dialect, v View) (all []string) {
	for _, table := range []string{LettersTable, MarksTable, SinksTable} {
		remove := "DELETE FROM " + table + ofView(d, v)

		switch d {
		case sqldialect.PostgreSQL:
			all = append(all, fmt.Sprintf("DO $$ BEGIN IF to_regclass('%s') IS NOT NULL THEN %s; END IF; END $$", table, remove))
		case sqldialect.SQLite:
			all = append(all, remove)
		default:
			exists := fmt.Sprintf("EXISTS (SELECT 1 FROM information_schema.tables WHERE table_schema = database() AND table_name = '%s')", table)
			choose := fmt.Sprintf("SET @waltz = IF(%s, %s, 'DO 0')", exists, d.QuoteText(remove))
			all = append(all, choose, "PREPARE waltz FROM @waltz", "EXECUTE waltz", "DEALLOCATE PREPARE waltz")
		}
	}
	return all
}

func ofView(d sqldialect.Dialect, v View) string {
	return fmt.Sprintf(" WHERE name = %s AND version = %d", d.QuoteText(v.Name), v.Version)
}

// KeysPage is the usual number of idempotency keys that are deleted in one transaction.
const KeysPage = 10_000

// DeleteKeys deletes the keys of a partition, a page in each statement. So on a pool, it keeps no other
// view of the database waiting for long.
func (s Store) DeleteKeys(ctx context.Context, n Number, page int) error {
	query := fmt.Sprintf(`SELECT business_key FROM waltz_keys WHERE number = %d AND business_key > ? ORDER BY business_key LIMIT 1 OFFSET %d`, n, page-1)
	remove := fmt.Sprintf(`DELETE FROM waltz_keys WHERE number = %d`, n)
	for from := ""; ; {
		var last []byte
		if err := s.each(ctx, KeysTable, query, []any{s.key(from)}, []any{&last}, nil); err != nil {
			return err
		}
		if last == nil {
			return s.exec(ctx, KeysTable, remove)
		}
		if err := s.exec(ctx, KeysTable, remove+` AND business_key > ? AND business_key <= ?`, s.key(from), s.key(string(last))); err != nil {
			return err
		}
		from = string(last)
	}
}

// DeleteFailures deletes the failures of all tasks that have a prefix.
func (s Store) DeleteFailures(ctx context.Context, prefix string) error {
	return s.exec(ctx, FailuresTable, fmt.Sprintf(`DELETE FROM waltz_reaction_errors WHERE substr(task, 1, %d) = ?`, len(prefix)), prefix)
}

// DeleteService deletes the rows of a service in [MetadataTable], [StatementsTable], [CopiesTable] or [KindsTable].
func (s Store) DeleteService(ctx context.Context, table, service string) error {
	return s.exec(ctx, table, `DELETE FROM `+table+` WHERE service = ?`, service)
}
