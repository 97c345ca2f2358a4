package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/migrations"
)

func newMigrateUp() *command {
	var flags migrateFlags
	cmd := newCommand(flags.runMigrateUp, &cobra.Command{
		Use:   "up",
		Short: "Run the migrations that a database lacks",
		Long: `Run the migrations that a database lacks, and print them. Several processes may do this at
the same time, and you can stop them at any time. If a migration fails, remove the cause
and run the command again.

The database user needs the privilege to create tables. An applier can run as another
user, which needs only what waltz migrate grants prints.

Every database needs the migrations without a flag. A service also needs those of
--services, and a sink those of --sinks. Both flags also run those of --heartbeats, with
which waltz status sees the processes. A program with its own handlers should also have
those of --kinds, with which a view remembers the kinds that it handles and skips.`,
		Example: `  waltz migrate up --db postgres://ddl@localhost/app
  waltz migrate up --db postgres://ddl@localhost/app --services
  waltz migrate up --db 'postgres://ddl@localhost/app?search_path=ledger'
  waltz migrate up --db mysql://ddl:secret@localhost:3306/app`,
		Args: cobra.NoArgs,
	})
	flags.addMigrateFlags(cmd)
	return cmd
}

func (flags *migrateFlags) runMigrateUp(ctx context.Context, cmd *invocation, _ []string) error {
	err := flags.onDatabase(ctx, cmd, func(m *migrations.Migrator) error {
		applied, err := m.Up(ctx)
		if err != nil && len(applied) == 0 {
			return err
		}
		return errors.Join(err, printMigrations(ctx, cmd, m, applied, nil))
	})
	if err != nil || !flags.sinks && !flags.services {
		return err
	}
	optional := migrateFlags{heartbeats: true}
	return optional.onMigrations(cmd, func(m *migrations.Migrator) error {
		if _, err := m.Up(ctx); err != nil {
			warn(cmd, "the table of heartbeats was not created: "+err.Error())
		}
		return nil
	})
}

func (flags *migrateFlags) newMigrator(cmd *invocation, db *sql.DB, dialect migrations.Dialect) (*migrations.Migrator, error) {
	if flags.sinks && flags.services {
		return nil, usagef("--sinks and --services select different migrations: run the command once for each")
	}
	if flags.heartbeats && (flags.sinks || flags.services) {
		return nil, usagef("--heartbeats selects other migrations than --sinks and --services: run the command once for each")
	}
	if flags.kinds && (flags.sinks || flags.services || flags.heartbeats) {
		return nil, usagef("--kinds selects other migrations than --sinks, --services and --heartbeats: run the command once for each")
	}
	return migrations.New(db, dialect, migrations.Options{
		Logger: cmd.logger, Sinks: flags.sinks, Services: flags.services, Heartbeats: flags.heartbeats, Kinds: flags.kinds,
	})
}
