package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
)

type migrateGrantsFlags struct{ options servicedb.GrantOptions }

func newMigrateGrants() *command {
	var flags migrateGrantsFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "grants",
		Short: "Print the GRANT statements for a user who may not create tables",
		Long: `Print the GRANT statements with which a user can run appliers, services and sinks, and
can't create tables. The command changes nothing. Connect as the owner of the tables.

The statements cover what exists now: the tables of Waltz, of services and of sinks, also
in the schemas or databases of later versions. So first run the migrations, or call
service.Migrate as the owner. Tables from your own migrations need grants of your own.
If the address also names a log in PostgreSQL, the user may serve it and append to it.`,
		Example: `  waltz migrate grants --db postgres://owner@localhost/app --user applier
  waltz migrate grants --db postgres://owner@localhost/app --user applier --version 2
  waltz migrate grants --db mysql://owner:secret@localhost:3306/app --user 'applier@%'`,
		Args: cobra.NoArgs,
	})
	dbFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.options.User, "user", "", "the user who gets the privileges")
	f.IntVar(&flags.options.Version, "version", 0, "also cover this Version of a service, which need not exist yet")
	f.BoolVar(&flags.options.FixedNames, "fixed-names", false, "also let the user switch the SQL views that follow a service's active version, which needs the privilege to create")
	need(cmd, "user")
	return cmd
}

type grantsResult struct {
	Statements []string `json:"statements"`
	Notes      []string `json:"notes"`
}

func (flags *migrateGrantsFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	o := flags.options
	if err := checkVersion(cmd, o.Version); err != nil {
		return err
	}
	if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
		return err
	}
	g, err := servicedb.GrantsFor(ctx, cmd.db, o)
	if errors.Is(err, servicedb.ErrNoTables) {
		return fmt.Errorf("%w; to make them: waltz migrate up", err)
	} else if err != nil {
		return err
	}
	if cmd.wantsJSON() {
		return printObject(cmd, grantsResult{Statements: jsonList(g.Statements), Notes: jsonList(g.Notes)})
	}
	for _, note := range g.Notes {
		fmt.Fprintln(cmd.stdout, "--", oneLine(note))
	}
	for _, statement := range g.Statements {
		fmt.Fprintln(cmd.stdout, statement+";")
	}
	return nil
}
