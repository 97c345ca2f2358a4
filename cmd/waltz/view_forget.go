package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

type viewForgetFlags struct {
	kind    string
	version int
}

func newViewForget() *command {
	var flags viewForgetFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "forget NAME",
		Short: "Accept that an applier's view lacks transactions of a kind",
		Long: `Make a view with handlers forget that it has handled and skipped a kind. This ends the
alarm about skipped transactions, but repairs nothing: to apply them, rebuild the view
instead.

It also lets a release skip the kind, after you have rolled back the release that handled
it. A running release that has a handler for the kind stores that again.`,
		Example: "  waltz view forget stock --kind stock.returned --db postgres://app@localhost/stock",
		Args:    cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	cmd.Flags().StringVar(&flags.kind, "kind", "", "name of the kind, or its header if that does not come from its name")
	cmd.Flags().IntVar(&flags.version, "version", 1, "version of the view")
	need(cmd, "kind")
	return cmd
}

type viewForgetResult struct {
	View      string `json:"view"`
	Version   int    `json:"version"`
	Forgotten string `json:"forgotten"`
}

func (flags *viewForgetFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	if err := checkVersion(cmd, flags.version); err != nil {
		return err
	}
	if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
		return err
	}

	view := viewstate.View{Name: args[0], Version: flags.version}
	var found bool
	err := viewdb.With(cmd.db, func(db viewdb.DB) (err error) {
		found, err = viewedit.ForgetKind(ctx, db, view, flags.kind)
		return err
	})
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("version %d of view %s remembers no kind %q: copy the command that waltz status prints", view.Version, view.Name, flags.kind)
	}
	return printObject(cmd, viewForgetResult{view.Name, view.Version, flags.kind})
}
