package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

func newService() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "service",
		Short: "List, verify and remove the versions of services, and roll a deploy back",
		Long: `Each Version of a service has tables of its own: the first in the database that the
service names, the later ones in a schema, database or file whose name ends in _v2, _v3
and so on. Give --db the address that the service has, and the commands find them all.`,
		Example: "  waltz service status --db postgres://app@localhost/app",
	}
	asGroup(cmd)
	cmd.AddCommand(newServiceStatus(), newServiceVerify(), newServiceFence(), newServiceDrop())
	return cmd
}

// findServices returns the services of the database that --db names.
func findServices(cmd *cobra.Command) (*servicedb.Survey, error) {
	addr := cmd.Flag("db").Value.String()
	if err := connectDB(cmd, addr); err != nil {
		return nil, err
	}
	survey, err := servicedb.Find(cmd.Context(), addr)
	if err != nil {
		return nil, blameSchema(cmd.Context(), addr, err)
	}
	printSkipped(cmd, survey.Skipped)
	return survey, nil
}

func printSkipped(cmd *cobra.Command, skipped []servicedb.Skipped) {
	for _, s := range skipped {
		fmt.Fprintln(cmd.ErrOrStderr(), "skipped", s)
	}
}

func noService(cmd *cobra.Command, name string) error {
	return fmt.Errorf("the database has no service %q; to see what there is: waltz service status%s", safeurl.Show(name), sameFlag(cmd, "db"))
}

// versionFlag returns the Version of a service that --version names, or 0 if it was not given.
func versionFlag(cmd *cobra.Command) (int, error) {
	version, err := cmd.Flags().GetInt("version")
	if err == nil && version < 1 && cmd.Flags().Changed("version") {
		return 0, usagef("--version %d: versions start at 1", version)
	}
	return version, err
}

func relationNames(all []sqlcatalog.Relation) []string {
	names := []string{}
	for _, r := range all {
		names = append(names, r.Name)
	}
	return names
}

// jsonList returns a list that is [] in JSON, and not null.
func jsonList(list []string) []string { return append([]string{}, list...) }
