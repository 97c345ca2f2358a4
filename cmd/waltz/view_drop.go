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
		Long: `Remove what Waltz keeps for one version of a view with handlers: its high-water marks,
idempotency keys, dead letters, kinds and heartbeats. Stop the version's instances first.

The version's own tables stay. Drop them, too, because a new start of this version would
apply the whole log to them again. If the command is interrupted, run it again with
--force.`,
		Example: "  waltz view drop stock --version 2 --db postgres://owner@localhost/stock",
		Args:    cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	f := cmd.Flags()
	f.IntVar(&flags.version, "version", 0, "version to remove")
	f.DurationVar(&flags.options.Idle, "idle", 10*time.Second, "refuse a version that an instance has written within this time")
	f.BoolVar(&flags.options.Force, "force", false, "also remove the only version, or one that runs")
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
	var found bool
	err := viewdb.With(cmd.db, func(db viewdb.DB) (err error) {
		found, err = viewedit.Drop(ctx, db, view, flags.options)
		return err
	})
	if err != nil {
		return blameSchema(ctx, cmd.db, fmt.Errorf("remove %s: %w", about, err))
	}
	if !found {
		return fmt.Errorf("the database has no %s; to see what there is: waltz dead list", about)
	}

	return printResult(cmd, viewDropResult{view.Name, view.Version, true}, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s is removed; drop the tables that only it has used, too, because a new start would apply the whole log to them again\n", about)
		return err
	})
}
