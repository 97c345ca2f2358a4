package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
)

type sinkPlanFlags struct {
	format       string
	partitions   int
	materialized bool
}

func newSinkPlan() *command {
	var flags sinkPlanFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "plan FILE",
		Short: "Print the SQL that creates the tables of a sink",
		Long: `Print the SQL that creates the tables of a sink, and the views through which they are
read. It shows everything that the file omits: types, keys and defaults. Nothing is
changed.

If the user of the sink must not create tables, write target: { tables: external } in
the file, and run the migration that --format goose prints with your own tool. After
you have added or changed a materialized view, --materialized prints what it needs.

If the source is captured, the tables are the mirrors of a first copy. The command asks
the source for their columns, or the log if the source has no address.`,
		Example: "  waltz sink plan balances.yaml --db postgres://localhost/reports",
		Args:    cobra.ExactArgs(1),
	})
	sinkFlags(cmd, true)
	postgresFlag(cmd)
	cmd.Flags().StringVar(&flags.format, "format", "plain", "plain, or goose: a migration for your own tool")
	completeWith(cmd, "format", "plain", "goose")
	cmd.Flags().IntVar(&flags.partitions, "partitions", 1, "number of partitions of the log")
	cmd.Flags().BoolVar(&flags.materialized, "materialized", false, "only the tables and indexes of the materialized views, unless they exist")
	return cmd
}

func (flags *sinkPlanFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	s, err := loadPreview(ctx, cmd, args[0], flags.partitions)
	if err != nil {
		return err
	}
	plan, migrate := s.Plan, s.Migration
	if flags.materialized {
		if plan, migrate = s.PlanMaterialized, s.MigrationMaterialized; len(s.Materialized()) == 0 {
			return usagef("--materialized: the file has no view with materialized: true")
		}
	}
	switch form := flags.format; form {
	case "plain":
	case "goose":
		migration, err := migrate(flags.partitions)
		if err == nil {
			fmt.Fprint(exactOutput(cmd.stdout), migration)
		}
		return err
	default:
		return usagef("--format %q: want plain or goose", form)
	}
	statements, err := plan(flags.partitions)
	if err != nil {
		return err
	}
	if cmd.wantsJSON() {
		return printObject(cmd, struct {
			Statements []string `json:"statements"`
		}{statements})
	}
	for _, q := range statements {
		fmt.Fprintln(exactOutput(cmd.stdout), q+";")
	}
	return nil
}
