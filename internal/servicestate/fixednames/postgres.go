package fixednames

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

func (n Names) switchPostgreSQL(ctx context.Context, c *change) error {
	views := sqlviews.Change{Stale: c.views, Gone: c.gone(), Own: namesOf(c.pending()), Locks: c.existing()}
	rows := viewstate.SetNames(n.Dialect, n.Service, c.rows(c.version, 0))
	err := sqlviews.Briefly(ctx, n.DB, n.Dialect, slices.Concat(rows, views.Statements()))
	if sqlviews.SQLState(err) == sqlviews.CodeNeeded {
		return fmt.Errorf("a reader's own view or another object would no longer work: change or drop that first: %w", err)
	}
	return err
}

// detachPostgreSQL gives views a query that reads no table. They keep their columns, and so their
// privileges and the views of readers. The query fails, because no rows would be a wrong result.
func (n Names) detachPostgreSQL(ctx context.Context, views []string) error {
	var statements []string
	for _, view := range views {
		columns, err := n.catalog(n.DB).Columns(ctx, "", view)
		if err != nil {
			return err
		}
		var list []string
		for _, c := range columns {
			value := "CAST(NULL AS " + c.Declared + ")"
			if c.Collation != "" {
				value += " COLLATE " + c.Collation
			}
			list = append(list, value+" AS "+n.Dialect.Quote(c.Name))
		}
		const fails = `CAST(concat('a deploy is changing the table of this view', left(now()::text, 0)) AS boolean)`
		statements = append(statements, fmt.Sprintf("CREATE OR REPLACE VIEW %s AS SELECT %s WHERE %s", n.Dialect.Quote(view), strings.Join(list, ", "), fails))
	}
	return sqlviews.Briefly(ctx, n.DB, n.Dialect, statements)
}
