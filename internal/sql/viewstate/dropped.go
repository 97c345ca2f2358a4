package viewstate

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// CodeDropped is the error code in the marks of a version that waltz view drop has removed. Those marks are the
// only record that the version's tables are filled, so they stay until an operator says that the tables are empty.
const CodeDropped = "dropped"

// Drop is like [Invalidate], and stores [CodeDropped] as the reason.
func Drop(d sqldialect.Dialect, v View) string {
	const update = "UPDATE waltz_high_water_marks SET stamp = -1, epoch = epoch + 1, last_error_code = '" + CodeDropped + "'"
	return update + ofView(d, v) + " AND log_id <> " + d.QuoteText(Placeholder)
}

// Hide is like [Forget], but turns the marks into placeholders. No release of Waltz shows those, or starts on them.
func Hide(d sqldialect.Dialect, v View) []string {
	return []string{
		"DELETE FROM waltz_dead_letters" + ofView(d, v),
		"UPDATE waltz_high_water_marks SET log_id = " + d.QuoteText(Placeholder) + ofView(d, v),
	}
}

// DroppedMarks returns the marks of a version that have [CodeDropped].
func (s Store) DroppedMarks(ctx context.Context, v View) ([]Mark, error) {
	return s.marksAndPlaceholders(ctx, "WHERE name = ? AND version = ? AND last_error_code = ?", v.Name, v.Version, CodeDropped)
}

// AllDropped returns the marks of all dropped versions that have applied transactions.
func (s Store) AllDropped(ctx context.Context) ([]Mark, error) {
	return s.marksAndPlaceholders(ctx, "WHERE applied > 0 AND last_error_code = ?", CodeDropped)
}

// DroppedRemedy says how the tables of a dropped version can be used again.
func DroppedRemedy(v View) string {
	return fmt.Sprintf("rebuild the view in a new schema or database; or, once you have dropped or emptied the tables of that version, "+
		"run waltz view drop %s --version %d --tables-empty", v.Name, v.Version)
}
