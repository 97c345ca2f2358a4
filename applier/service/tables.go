package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/migrations"
)

// steps are the rows of the table waltz_service_tables. It has the statements that were executed
// for each service.
const (
	createSteps = `CREATE TABLE IF NOT EXISTS waltz_service_tables (
		service   VARCHAR(64) NOT NULL,
		number    INTEGER     NOT NULL,
		statement TEXT        NOT NULL,
		PRIMARY KEY (service, number)
	)`
	selectSteps = `SELECT statement FROM waltz_service_tables WHERE service = %s ORDER BY number`
	insertStep  = `INSERT INTO waltz_service_tables (service, number, statement) VALUES (%s, %s, %s)`
)

// The table waltz_service_kinds has the kinds of transactions that each service has ever declared.
const (
	createKinds = `CREATE TABLE IF NOT EXISTS waltz_service_kinds (
		service VARCHAR(64)  NOT NULL,
		kind    VARCHAR(255) NOT NULL,
		PRIMARY KEY (service, kind)
	)`
	selectKinds = `SELECT kind FROM waltz_service_kinds WHERE service = %s`
	insertKind  = `INSERT INTO waltz_service_kinds (service, kind) VALUES (%s, %s)`
)

// createTables executes the statements that were not executed yet. It fails if kinds of transactions
// are missing that the service had before. Several instances may call it at the same time.
func createTables(ctx context.Context, d Database, service string, statements []string, events *events) (err error) {
	if len(statements) == 0 {
		return nil
	}
	db, err := d.openDB()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	t := tables{db, d.dialect(), service}
	if done, err := t.done(ctx, statements); err == nil && done == len(statements) {
		if fresh, err := t.newKinds(ctx, events); err == nil && len(fresh) == 0 {
			return nil // this needs neither the lock nor the right to create tables
		}
	}
	m, err := migrations.New(db, t.dialect, migrations.Options{})
	if err != nil {
		return err
	}
	if _, err := m.Up(ctx); err != nil {
		return err
	}
	return m.While(ctx, func(ctx context.Context) error {
		for _, statement := range []string{createSteps, createKinds} {
			if _, err := db.ExecContext(ctx, statement); err != nil {
				return fmt.Errorf("create the tables of package service: %w", err)
			}
		}
		done, err := t.done(ctx, statements)
		if err != nil {
			return err
		}
		fresh, err := t.newKinds(ctx, events)
		if err != nil {
			return err
		}
		for number, statement := range statements[done:] {
			if err := t.execute(ctx, done+number, statement); err != nil {
				return fmt.Errorf("create the tables, statement %d: %w", done+number+1, err)
			}
		}
		// The kinds come last. If a statement fails, the old version can go on.
		for _, kind := range fresh {
			if _, err := db.ExecContext(ctx, fmt.Sprintf(insertKind, t.places(2)...), service, kind); err != nil {
				return fmt.Errorf("remember the kind %q: %w", kind, err)
			}
		}
		return nil
	})
}

type tables struct {
	db      *sql.DB
	dialect migrations.Dialect
	service string
}

// done returns how many of the statements were executed.
func (t tables) done(ctx context.Context, statements []string) (n int, err error) {
	rows, err := t.db.QueryContext(ctx, fmt.Sprintf(selectSteps, t.places(1)...), t.service)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	for ; rows.Next(); n++ {
		var was string
		if err := rows.Scan(&was); err != nil {
			return 0, err
		}
		if n < len(statements) && was != statements[n] {
			return 0, fmt.Errorf("statement %d of Tables has changed since it was executed: leave it as it was, and add a statement that changes the table; or start with an empty database, which the log fills again. It was:\n%s", n+1, was)
		}
	}
	return min(n, len(statements)), rows.Err()
}

// newKinds returns the kinds that the service did not have before. If it has lost one, that is an
// error, because the tables would lack its transactions when they are built again.
func (t tables) newKinds(ctx context.Context, events *events) ([]string, error) {
	fresh, lost, err := events.compare(Standard(t.db).Query(ctx, kindsQuery(t.dialect), t.service))
	if len(lost) > 0 {
		return nil, fmt.Errorf("the kind %q is missing: this service has had it, so the log may have such transactions: declare it with On under its old name; or, if it was never used, start with an empty database", lost[0])
	}
	return fresh, err
}

// kindsQuery returns the query for the kinds of a service.
func kindsQuery(d migrations.Dialect) string {
	return fmt.Sprintf(selectKinds, tables{dialect: d}.places(1)...)
}

// compare reads the result of kindsQuery. It returns the kinds that only this instance has, and those that
// only the database has.
func (e *events) compare(rows Rows, err error) (here, there []string, _ error) {
	if err != nil {
		return nil, nil, err
	}
	for _, event := range e.all {
		here = append(here, event.name)
	}
	for rows.Next() {
		var kind string
		if err := rows.Scan(&kind); err != nil {
			return nil, nil, errors.Join(err, rows.Close())
		}
		if i := slices.Index(here, kind); i >= 0 {
			here = slices.Delete(here, i, i+1)
		} else {
			there = append(there, kind)
		}
	}
	return here, there, errors.Join(rows.Err(), rows.Close())
}

// execute executes a statement and remembers that. On MySQL and MariaDB, a statement that creates a
// table is committed alone. If the process is killed right after it, the next start executes it
// again.
func (t tables) execute(ctx context.Context, number int, statement string) error {
	tx, err := t.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if _, err := tx.ExecContext(ctx, statement); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, fmt.Sprintf(insertStep, t.places(3)...), t.service, number, statement); err != nil {
		return err
	}
	return tx.Commit()
}

// places returns the placeholders for n values.
func (t tables) places(n int) []any {
	all := make([]any, n)
	for i := range all {
		all[i] = "?"
		if t.dialect == migrations.Postgres {
			all[i] = fmt.Sprintf("$%d", i+1)
		}
	}
	return all
}
