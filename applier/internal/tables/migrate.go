package tables

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/migrations"
)

// Migrate creates or updates Waltz's tables, or only checks them, as the options say. It closes db.
func Migrate(ctx context.Context, db *sql.DB, d migrations.Dialect, o applier.Options) error {
	defer db.Close()
	m, err := migrations.New(db, d, migrations.Options{Logger: o.Logger})
	if err != nil {
		return err
	}
	if o.Migrate == applier.MigrateCheck {
		return m.Check(ctx)
	}
	if _, err := m.Up(ctx); err != nil || o.NoKinds {
		return err
	}

	optional, err := migrations.New(db, d, migrations.Options{Kinds: true})
	if err != nil {
		return err
	}
	_, _ = optional.Up(ctx) // without the table, the applier warns
	return nil
}
