package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

type viewAcceptFlags struct {
	reason  string
	version int
}

func newViewAccept() *command {
	var flags viewAcceptFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "accept NAME",
		Short: "Accept the tables of a view or a service as they are, and end its alarms",
		Long: `End the alarm of a missing lock or of an unsafe table, after you have corrected the
program. For a service, copy the command from waltz status, because --db names the place
of its version. The command also accepts tables that an earlier release of Waltz has
filled, which may lack fields. Verify those instead, unless no verification can pass,
as on a trimmed log. It repairs nothing. The view records who has accepted the tables,
when and why, and waltz status shows that.`,
		Example: `  waltz view accept stock --reason compared_by_hand --db postgres://app@localhost/stock`,
		Args:    cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	cmd.Flags().StringVar(&flags.reason, "reason", "", "why the tables can be trusted without a verification")
	cmd.Flags().IntVar(&flags.version, "version", 1, "version of the view")
	need(cmd, "reason")
	return cmd
}

type viewAcceptResult struct {
	View       string `json:"view"`
	Version    int    `json:"version"`
	AcceptedBy string `json:"accepted_by"`
}

func (flags *viewAcceptFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	if err := checkVersion(cmd, flags.version); err != nil {
		return err
	}
	if strings.TrimSpace(flags.reason) == "" {
		return usagef("--reason is empty: say why the tables can be trusted")
	}
	if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
		return err
	}

	view := viewstate.View{Name: args[0], Version: flags.version}
	by := whoami()
	var found bool
	err := viewdb.With(cmd.db, func(db viewdb.DB) (err error) {
		found, err = viewedit.Accept(ctx, db, view, by, flags.reason)
		return err
	})
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("version %d of view %s has no alarm, and awaits no verification: copy the command that waltz status prints", view.Version, view.Name)
	}
	return printObject(cmd, viewAcceptResult{view.Name, view.Version, by})
}
