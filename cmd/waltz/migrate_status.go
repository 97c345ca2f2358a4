package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/migrations"
)

func newMigrateStatus() *command {
	var flags migrateFlags
	cmd := newCommand(flags.runMigrateStatus, &cobra.Command{
		Use:     "status",
		Short:   "Print which migrations a database has",
		Long:    "Print which migrations a database has. The command changes nothing.",
		Example: "  waltz migrate status --db sqlite:///var/tmp/view.db --output json",
		Args:    cobra.NoArgs,
	})
	flags.addMigrateFlags(cmd)
	return cmd
}

func (flags *migrateFlags) runMigrateStatus(ctx context.Context, cmd *invocation, _ []string) error {
	if err := mustExist(cmd.db, viewdb.MigrateUp(cmd.db)); err != nil {
		return err
	}
	return flags.onDatabase(ctx, cmd, func(m *migrations.Migrator) error {
		all, err := m.Status(ctx)
		if err != nil {
			return err
		}
		return printMigrations(ctx, cmd, m, all)
	})
}
