package lossydb

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/migrations"
)

// objects is the FROM clause for what a failover takes back. Tables of leases stay as they are, so
// that no test has to wait for the end of one.
const objects = ` FROM sqlite_schema AS s WHERE name NOT LIKE 'sqlite%' AND name NOT LIKE 'waltz%instances' AND name NOT LIKE 'waltz_heartbeats%' AND name <> 'waltz_service_copies' AND name <> '` + migrations.LockTable + `'`

// Queries whose rows are statements.
const (
	creates = `SELECT sql` + objects
	drops   = `SELECT format('DROP %s "%w"', type, name)` + objects + ` AND type IN ('table', 'view')`
	// insertQueries has a query for each table, whose rows are the INSERT statements.
	insertQueries = `SELECT format('SELECT ''INSERT INTO "%w" VALUES ('' || %s || '')'' FROM "%w"', name,
		(SELECT group_concat(format('quote("%w")', name), ' || '','' || ') FROM pragma_table_info(s.name)), name)` + objects + ` AND type = 'table'`
	// endFills ends the leases of the fills of materialized views.
	endFills = `SELECT format('UPDATE %s SET n = 0 WHERE id = 2', name)` + objects + ` AND name GLOB 'waltz_*_fill??????'`
)

// dump returns a script that creates all that a database has.
func dump(db *sql.DB) (script string, _ error) {
	ctx := context.Background()
	err := sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		queries, err := sqltable.Strings(ctx, tx, 1, insertQueries)
		if err != nil {
			return err
		}
		script, err = scriptOf(ctx, tx, slices.Concat([]string{creates}, slices.Concat(queries...), []string{endFills})...)
		return err
	})
	return script, err
}

// restore replaces all that a database has, in one transaction.
func restore(db *sql.DB, script string) error {
	ctx := context.Background()
	return sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		drop, err := scriptOf(ctx, tx, drops)
		if err != nil {
			return err
		}
		return tx.Exec(ctx, drop+script)
	})
}

// scriptOf joins the rows of some queries.
func scriptOf(ctx context.Context, tx sqltable.Conn, queries ...string) (string, error) {
	var script strings.Builder
	for _, query := range queries {
		rows, err := sqltable.Strings(ctx, tx, 1, query)
		if err != nil {
			return "", err
		}
		for _, row := range rows {
			script.WriteString(row[0] + "\n;")
		}
	}
	return script.String(), nil
}
