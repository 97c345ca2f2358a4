package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
)

func newMigrateGrants() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "grants",
		Short: "Print the GRANT statements for a user who may not create tables",
		Long: `Print the GRANT statements with which a user can run appliers, services and sinks, and
can't create tables. The command changes nothing. Connect as the owner of the tables.

The statements cover what exists now: the tables of Waltz, of services and of sinks, also
in the schemas or databases of later versions. So first run the migrations, or call
service.Migrate as the owner. Tables from your own migrations need grants of your own.`,
		Example: `  waltz migrate grants --db postgres://owner@localhost/app --user applier
  waltz migrate grants --db postgres://owner@localhost/app --user applier --version 2
  waltz migrate grants --db mysql://owner:secret@localhost:3306/app --user 'applier@%'`,
		Args: cobra.NoArgs,
		RunE: runMigrateGrants,
	}
	dbFlags(cmd)
	f := cmd.Flags()
	f.String("user", "", "the user who gets the privileges")
	f.Int("version", 0, "also cover this Version of a service, which need not exist yet")
	f.Bool("fixed-names", false, "also let the user switch the views of Options.ReaderPrefix, which needs the privilege to create")
	need(cmd, "user")
	return cmd
}

type grantsResult struct {
	Statements []string `json:"statements"`
	Notes      []string `json:"notes"`
}

func runMigrateGrants(cmd *cobra.Command, _ []string) error {
	o := servicedb.GrantOptions{User: cmd.Flag("user").Value.String()}
	var err error
	if o.Version, err = versionFlag(cmd); err != nil {
		return err
	}
	if o.FixedNames, err = cmd.Flags().GetBool("fixed-names"); err != nil {
		return err
	}
	addr := cmd.Flag("db").Value.String()
	if err := connectDB(cmd, addr); err != nil {
		return err
	}
	g, err := servicedb.GrantsFor(cmd.Context(), addr, o)
	if errors.Is(err, servicedb.ErrNoTables) {
		return fmt.Errorf("%w; to make them: %s", err, viewdb.MigrateUp(addr))
	} else if err != nil {
		return err
	}
	if f, err := format(cmd); err != nil || f == "json" {
		return errors.Join(err, printObject(cmd, grantsResult{Statements: jsonList(g.Statements), Notes: jsonList(g.Notes)}))
	}
	for _, note := range g.Notes {
		fmt.Fprintln(cmd.OutOrStdout(), "--", oneLine(note))
	}
	for _, statement := range g.Statements {
		fmt.Fprintln(cmd.OutOrStdout(), statement+";")
	}
	return nil
}
