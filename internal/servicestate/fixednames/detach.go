package fixednames

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// inTheWay reports whether a change of a table may have failed because a view reads it. PostgreSQL then
// refuses to drop the table or a column, and to change a type. SQLite refuses a rename while the table
// of any view is missing.
func inTheWay(d sqldialect.Dialect, err error) bool {
	if errors.Is(err, sqlviews.ErrNeeded) { // elsewhere, only a reader's own view causes this error
		return d == sqldialect.PostgreSQL
	}
	state := sqltable.SQLState(err)
	return state == "2BP01" || state == "0A000" || err != nil && strings.Contains(err.Error(), "error in view")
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
		found, err := n.publisher(n.DB).Objects(ctx, namesOf(own))
		if err != nil {
			return err
		}
		return n.detachPostgreSQL(ctx, slices.DeleteFunc(namesOf(own), func(name string) bool { return !found[name].View }))
	})
	return detached, err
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
