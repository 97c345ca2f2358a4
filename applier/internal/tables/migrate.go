package tables

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/migrations"
)

// Migrate creates or updates Waltz's tables, or only checks them, as the options say. Then it makes sure that no
// process of the database is too old. It closes db.
func Migrate(ctx context.Context, db *sql.DB, d migrations.Dialect, o applier.Options) error {
	defer db.Close()
	m, err := migrations.New(db, d, migrations.Options{Logger: o.Logger})
	if err != nil {
		return err
	}
	if o.Migrate == applier.MigrateCheck {
		err = m.Check(ctx)
	} else {
		_, err = m.Up(ctx)
	}
	if err != nil {
		return err
	}
	return heartbeat.RefuseOld(ctx, sqltable.Standard(db), sqldialect.Of(d))
}
