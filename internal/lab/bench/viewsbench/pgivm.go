package viewsbench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
)

// uninstallMax is the longest time for dropping the extension.
const uninstallMax = 30 * time.Second

// installPgIVM creates the extension, unless the database has it. uninstall leaves the database as it
// was. The error says why pg_ivm can't be had.
func (c *comparison) installPgIVM(ctx context.Context) (uninstall func() error, err error) {
	if c.dialect != migrations.Postgres {
		return nil, errors.New("it is an extension of PostgreSQL")
	}
	var installed bool
	err = sqldb.With(c.Database, func(db *sql.DB) error {
		return db.QueryRowContext(ctx, "SELECT installed_version IS NOT NULL FROM pg_available_extensions WHERE name = 'pg_ivm'").Scan(&installed)
	})
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil, errors.New("the server does not have this extension")
	case err != nil:
		return nil, fmt.Errorf("look for the extension: %w", err)
	case installed:
		return func() error { return nil }, nil
	}
	if err := sqldb.Exec(ctx, c.Database, "CREATE EXTENSION pg_ivm"); err != nil {
		return nil, fmt.Errorf("create the extension: %w", err)
	}
	return func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), uninstallMax)
		defer cancel()
		return sqldb.Exec(ctx, c.Database, "DROP EXTENSION pg_ivm")
	}, nil
}

// createPgIVM returns the statements that make and fill the view of the mode PgIVM. The extension
// adds an index of the groups, and the tables have one for each side of each join.
func (p *place) createPgIVM() []string {
	v := p.mode.view()
	return []string{fmt.Sprintf("SELECT pgivm.create_immv('%s', '%s')", v.name, v.over(stored)), "ANALYZE " + v.name}
}
