package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/migrations"
)

func newMigrateStatus() *command {
	var flags migrateFlags
	cmd := newCommand(flags.runMigrateStatus, &cobra.Command{
		Use:     "status",
		Short:   "Print which migrations a database has",
		Long:    "Print which migrations a database has. The command changes nothing.\nWith --check, the exit code is 1 unless they are those of this release.",
		Example: "  waltz migrate status --db sqlite:///var/tmp/view.db --output json",
		Args:    cobra.NoArgs,
	})
	flags.addMigrateFlags(cmd)
	detailFlags(cmd)
	return cmd
}

func (flags *migrateFlags) runMigrateStatus(ctx context.Context, cmd *invocation, _ []string) error {
	if err := mustExist(cmd.db, "waltz migrate up"); err != nil {
		return err
	}
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	return flags.onDatabase(ctx, cmd, func(m *migrations.Migrator) error {
		all, err := m.Status(ctx)
		if err != nil {
			return err
		}
		version, err := m.Version(ctx)
		if err != nil {
			return err
		}
		v := health.OfSchema(cmd.db, flags.selection(), version, m.Known())
		return cmp.Or(printMigrations(ctx, cmd, m, all, &v), finishDetails(cmd, v))
	})
}

// selection repeats the flag that selects the migrations, after a space.
func (flags *migrateFlags) selection() string {
	switch {
	case flags.sinks:
		return " --sinks"
	case flags.services:
		return " --services"
	case flags.heartbeats:
		return " --heartbeats"
	case flags.kinds:
		return " --kinds"
	}
	return ""
}
