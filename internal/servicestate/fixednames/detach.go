package fixednames

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// inTheWay reports whether a change of a table may have failed because a view reads it. PostgreSQL then
// refuses to drop the table or a column, and to change a type. SQLite refuses a rename while the table
// of any view is missing.
func inTheWay(err error) bool {
	state := sqlviews.SQLState(err)
	return state == "2BP01" || state == "0A000" || state == sqlviews.CodeNeeded || err != nil && strings.Contains(err.Error(), "error in view")
}

// detach frees the tables of a version from its views, and reports whether it had any. Readers then get
// errors until the next [Names.Show] of that version.
func (n Names) detach(ctx context.Context, from Source) (detached bool, _ error) {
	if has, err := n.Has(ctx, from.Version); err != nil || !has || n.Dialect == sqldialect.MySQL {
		return false, err
	}
	err := n.locked(ctx, func(ctx context.Context) error {
		own, _, err := n.rows(ctx)
		if err != nil || !shows(own, from.Version) {
			return err
		}
		detached = true
		c := &change{version: from.Version, was: own}
		if err := n.store(ctx, c.pending()); err != nil {
			return err
		}
		if n.Dialect == sqldialect.SQLite {
			file, err := fileOf(ctx, from.DB)
			if err != nil {
				return err
			}
			return n.replaceViews(ctx, file, namesOf(own), nil)
		}
		found, err := n.views(ctx)
		if err != nil {
			return err
		}
		return n.detachPostgreSQL(ctx, slices.DeleteFunc(namesOf(own), func(name string) bool { return !found[name] }))
	})
	return detached, err
}
