package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/migrations"
)

func newMigrateUp() *command {
	cmd := newCommand(runMigrateUp, &cobra.Command{
		Use:   "up",
		Short: "Run the migrations that a database lacks",
		Long: `Run the migrations that a database lacks, and print them. Several processes may do this at
the same time, and you can stop them at any time. If a migration fails, remove the cause
and run the command again.

It also migrates the schemas or databases of a service's later versions.
The database user needs the privilege to create tables. An applier can run as another
user, which needs only what waltz migrate grants prints.`,
		Example: `  waltz migrate up --db postgres://ddl@localhost/app
  waltz migrate up --db 'postgres://ddl@localhost/app?search_path=ledger'
  waltz migrate up --db mysql://ddl:secret@localhost:3306/app`,
		Args: cobra.NoArgs,
	})
	dbFlags(cmd)
	return cmd
}

func runMigrateUp(ctx context.Context, cmd *invocation, _ []string) error {
	return onDatabase(ctx, cmd, func(m *migrations.Migrator) error {
		applied, err := m.Up(ctx)
		if err != nil && len(applied) == 0 {
			return err
		}
		if err == nil {
			err = servicedb.MigrateVersions(ctx, cmd.db)
		}
		return errors.Join(err, printMigrations(ctx, cmd, m, applied, nil))
	})
}
