package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// publishSQLite changes the views in one transaction. Readers never wait for it. SQLite looks at the SQL
// of a view only when it is read, so all views of the database are read before and after the change.
func (r *Registry) publishSQLite(ctx context.Context, p *publication) error {
	tx, err := r.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it does nothing after the commit
	if err := sqlviews.Require(ctx, sqltable.Standard(tx), p.guards...); err != nil {
		return err
	}
	before, err := brokenViews(ctx, tx)
	if err != nil {
		return err
	}
	var triggers sql.NullString // of readers; they go with their views
	if err := tx.QueryRowContext(ctx, "SELECT group_concat(sql, char(10) || ';') FROM sqlite_schema WHERE type = 'trigger' AND lower(tbl_name) IN (SELECT value FROM json_each(?))",
		string(toJSON(namesOf(p.stale)))).Scan(&triggers); err != nil {
		return err
	}
	for _, name := range slices.Concat(p.gone, namesOf(p.stale)) {
		if _, err := tx.ExecContext(ctx, "DROP VIEW IF EXISTS "+sqldialect.SQLite.Quote(name)); err != nil {
			return fmt.Errorf("drop the SQL view %s: %w", name, err)
		}
	}
	for _, v := range p.stale {
		if _, err := tx.ExecContext(ctx, "CREATE VIEW "+sqldialect.SQLite.Quote(v.Name)+" AS "+v.SQL); err != nil {
			return wrongSQL(v.Name, err)
		}
	}
	if triggers.Valid {
		if _, err := tx.ExecContext(ctx, triggers.String); err != nil {
			return needed("a trigger", err)
		}
	}
	after, err := brokenViews(ctx, tx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		switch {
		case before[name] != nil || p.untried || p.to.Version == 0:
		case slices.Contains(namesOf(p.views), name):
			return wrongSQL(name, after[name])
		default:
			return needed(fmt.Sprintf("the view %q", name), after[name])
		}
	}
	for _, s := range slices.Concat(r.record(p.to.Sink, p.to.Version, p.to.show, p.at), p.then) {
		if _, err := tx.ExecContext(ctx, s); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// brokenViews returns the views that can't be read, with their errors.
func brokenViews(ctx context.Context, tx *sql.Tx) (map[string]error, error) {
	rows, err := tx.QueryContext(ctx, `SELECT name, printf('"%w"', name) FROM sqlite_schema WHERE type = 'view'`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	broken := map[string]error{}
	for rows.Next() {
		var name, quoted string
		if err := rows.Scan(&name, &quoted); err != nil {
			return nil, err
		}
		if _, err := tx.ExecContext(ctx, "SELECT * FROM "+quoted+" LIMIT 0"); err != nil {
			broken[name] = err
		}
	}
	return broken, errors.Join(rows.Err(), context.Cause(ctx))
}
