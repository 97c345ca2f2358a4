package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/migrations"
)

func newMigrateStatus() *command {
	cmd := newCommand(runMigrateStatus, &cobra.Command{
		Use:     "status",
		Short:   "Print which migrations a database has",
		Long:    "Print which migrations a database has. The command changes nothing.\nWith --check, the exit code is 1 unless they are those of this release.",
		Example: "  waltz migrate status --db sqlite:///var/tmp/view.db --output json",
		Args:    cobra.NoArgs,
	})
	dbFlags(cmd)
	detailFlags(cmd)
	skipFlag(cmd)
	return cmd
}

func runMigrateStatus(ctx context.Context, cmd *invocation, _ []string) error {
	if err := mustExist(cmd.db, "waltz migrate up"); err != nil {
		return err
	}
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	return onDatabase(ctx, cmd, func(m *migrations.Migrator) error {
		all, err := m.Status(ctx)
		if err != nil {
			return err
		}
		version, err := m.Version(ctx)
		if err != nil {
			return err
		}
		v := health.OfSchema(cmd.db, version, m.Known())
		return cmp.Or(printMigrations(ctx, cmd, m, all, &v), finishDetails(cmd, v))
	})
}
