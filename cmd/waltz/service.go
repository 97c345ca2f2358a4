package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

func newService() *command {
	return newGroup(&cobra.Command{
		Use:   "service",
		Short: "List, verify, compare and remove services, and roll a deploy back",
		Long: `Each Version of a service has tables of its own: the first in the database that the
service names, the later ones in a schema, database or file whose name ends in _v2, _v3
and so on. Give --db the address that the service has, and the commands find them all.`,
		Example: "  waltz service status --db postgres://app@localhost/app",
	}, newServiceList(), newServiceStatus(), newServiceVerify(), newServiceCompare(), newServiceFence(), newServiceRetire(), newServiceDrop())
}

// findServices returns the services of the database that --db names.
func findServices(ctx context.Context, cmd *invocation) (*servicedb.Survey, error) {
	if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
		return nil, err
	}
	survey, err := servicedb.Find(ctx, cmd.db)
	if err != nil {
		return nil, blameSchema(ctx, cmd.db, err)
	}
	printSkipped(cmd.stderr, survey.Skipped)
	return survey, nil
}

func printSkipped(stderr io.Writer, skipped []servicedb.Skipped) {
	for _, s := range skipped {
		fmt.Fprintln(stderr, "skipped", s)
	}
}

func noService(cmd *invocation, name string) error {
	return fmt.Errorf("the database has no service %q; to see what there is: waltz service status", safeurl.Show(name))
}

// checkVersion checks the value of --version, which is 0 if it was not given.
func checkVersion(cmd *invocation, version int) error {
	if version < 1 && cmd.given("version") {
		return usagef("--version %d: versions start at 1", version)
	}
	return nil
}

func relationNames(all []sqlcatalog.Relation) []string {
	return xslices.Map(all, func(r sqlcatalog.Relation) string { return r.Name })
}

// jsonList returns a list that is [] in JSON, and not null.
func jsonList(list []string) []string { return append([]string{}, list...) }
