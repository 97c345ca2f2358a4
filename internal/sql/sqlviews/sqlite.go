package sqlviews

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// publishSQLite makes a change in a transaction, for which readers never wait. SQLite checks the SQL of
// a view only when the view is read, so all views of the database are read before and after the change.
func (p Publisher) publishSQLite(ctx context.Context, tx sqltable.Conn, c *Change) error {
	if err := Require(ctx, tx, c.Guards...); err != nil {
		return err
	}
	before, err := brokenViews(ctx, tx)
	if err != nil {
		return err
	}
	for _, name := range c.Gone {
		if err := tx.Exec(ctx, dropViews(sqldialect.SQLite, name)); err != nil {
			return fmt.Errorf("drop the SQL view %s: %w", name, err)
		}
	}
	for _, v := range c.Stale {
		// Readers' triggers are dropped together with their view.
		triggers, err := sqltable.Strings(ctx, tx, 1, "SELECT sql FROM sqlite_schema WHERE type = 'trigger' AND lower(tbl_name) = lower(?)", v.Name)
		if err != nil {
			return err
		}
		if err := tx.Exec(ctx, dropViews(sqldialect.SQLite, v.Name)+"; CREATE VIEW "+sqldialect.SQLite.Quote(v.Name)+" AS "+v.SQL); err != nil {
			return WrongSQL(v.Name, err)
		}
		if err := executeIn(ctx, tx, slices.Concat(triggers...)); err != nil {
			return Needed("a trigger", err)
		}
	}
	after, err := brokenViews(ctx, tx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		switch {
		case before[name] != nil || c.Force || slices.Contains(c.Followers, name):
		case slices.Contains(c.Own, name):
			return WrongSQL(name, after[name])
		default:
			return breaks(name, after[name])
		}
	}
	return executeIn(ctx, tx, slices.Concat(c.Record, c.Then))
}

// brokenViews returns the views that can't be read, with their errors.
func brokenViews(ctx context.Context, tx sqltable.Conn) (map[string]error, error) {
	views, err := sqltable.Strings(ctx, tx, 2, `SELECT name, printf('"%w"', name) FROM sqlite_schema WHERE type = 'view'`)
	broken := map[string]error{}
	for _, v := range views {
		if err := tx.Exec(ctx, "SELECT * FROM "+v[1]+" LIMIT 0"); err != nil {
			broken[v[0]] = err
		}
	}
	return broken, errors.Join(err, context.Cause(ctx))
}
