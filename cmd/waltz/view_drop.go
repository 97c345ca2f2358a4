package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

type viewDropFlags struct {
	options viewedit.DropOptions
	version int
}

func newViewDrop() *command {
	var flags viewDropFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "drop NAME",
		Short: "Remove an abandoned version of an applier's view",
		Long: `Remove what Waltz keeps for one version of a view with handlers: its idempotency keys,
dead letters and heartbeats. The status no longer shows it. Stop the version's instances
first.

The version's own tables stay. If it has applied transactions, it can't start in this
schema again, because it would apply the whole log to those tables a second time. Once you
have dropped or emptied them, --tables-empty lifts that refusal. If the command is
interrupted, run it again with --force.`,
		Example: "  waltz view drop stock --version 2 --db postgres://owner@localhost/stock",
		Args:    cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	f := cmd.Flags()
	f.IntVar(&flags.version, "version", 0, "version to remove")
	f.DurationVar(&flags.options.Idle, "idle", 10*time.Second, "refuse a version that an instance has written within this time")
	f.BoolVar(&flags.options.Force, "force", false, "also remove the only version, or one that runs")
	f.BoolVar(&flags.options.TablesEmpty, "tables-empty", false, "confirm that the version's tables are dropped or empty, so that it may begin again")
	need(cmd, "version")
	return cmd
}

type viewDropResult struct {
	View    string `json:"view"`
	Version int    `json:"version"`
	Removed bool   `json:"removed"`
}

func (flags *viewDropFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	if err := checkVersion(cmd, flags.version); err != nil {
		return err
	}
	if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
		return err
	}

	view := viewstate.View{Name: args[0], Version: flags.version}
	about := fmt.Sprintf("version %d of view %s", view.Version, view.Name)
	var dropped viewedit.Dropped
	err := viewdb.With(cmd.db, func(db viewdb.DB) (err error) {
		dropped, err = viewedit.Drop(ctx, db, view, flags.options)
		return err
	})
	if err != nil {
		return blameSchema(ctx, cmd.db, fmt.Errorf("remove %s: %w", about, err))
	}
	if !dropped.Found {
		return fmt.Errorf("the database has no %s; to see what there is: waltz dead list", about)
	}

	return printResult(cmd, viewDropResult{view.Name, view.Version, true}, func(w io.Writer) error {
		next := "a new start would begin with the log's first transaction"
		if dropped.Guarded {
			next = "drop the tables that only it has used, too; it can't start here again until you repeat this command with --tables-empty"
		}
		_, err := fmt.Fprintf(w, "%s is removed; %s\n", about, next)
		return err
	})
}
