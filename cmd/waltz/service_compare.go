package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/servicediff"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

type serviceCompareFlags struct {
	servicediff.Options
	databases []string
	record    bool
}

func newServiceCompare() *command {
	var flags serviceCompareFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "compare [NAME NAME]",
		Short: "Compare the shared columns of two services",
		Long: `Compare each shared row of two services, or of two databases of one service, at one
position of the log. It changes no row, and prints no values but keys. If a database has
several services, name both in the order of --db. With --log, the services can take
traffic, and their OwnColumns are skipped. Then the result is also stored with the log,
so waltz status reports the columns that differ and forgets those that agree, and plan
admits their repair. Large tables need temporary files, in $TMPDIR.
The exit code is 1 if rows differ, if the comparison did not finish, or if it can't
compare a table or a column that --skip does not name.`,
		Example: "  waltz service compare --db postgres://app@localhost/ledger --db mysql://app@localhost/cards --log waltz://127.0.0.1:7171",
		Args:    cobra.MaximumNArgs(2),
	})
	optionalLogFlags(cmd)
	skipFlag(cmd)
	cmd.Flags().StringArrayVar(&flags.databases, "db", nil, "database of a service; give it twice")
	cmd.Flags().DurationVar(&flags.Wait, "wait", 30*time.Second, "how long to wait for the services to reach one position")
	cmd.Flags().BoolVar(&flags.record, "record", true, "with --log, store the result in the log's metadata, if the user may write there")
	return cmd
}

func (flags *serviceCompareFlags) run(ctx context.Context, cmd *invocation, names []string) error {
	if len(flags.databases) != 2 || len(names) == 1 || len(names) == 0 && flags.databases[0] == flags.databases[1] {
		return usagef("give --db for each of two services, and both names if a database has several; see %s --help", cmd.path)
	}
	if flags.record && cmd.given("record") && cmd.log == "" {
		return usagef("--record stores the result with the log: give --log")
	}
	for i, address := range flags.databases {
		cmd.db = address
		survey, err := findServices(ctx, cmd)
		if err != nil {
			return err
		}

		active := slices.DeleteFunc(survey.Versions, func(v servicedb.Version) bool { return !v.Serving || len(v.Marks) == 0 })
		known := xslices.Map(active, func(v servicedb.Version) string { return v.Service })
		active = slices.DeleteFunc(active, func(v servicedb.Version) bool { return len(names) > 0 && v.Service != names[i] })
		if len(active) != 1 {
			return fmt.Errorf("%s has the services %q: name one of each database, in the order of --db", safeurl.Show(address), known)
		}
		flags.Versions[i] = active[0]
	}

	if cmd.log == "" {
		return flags.compare(ctx, cmd)
	}
	cmd.readsLog = !flags.record
	cmd.mayRead = !cmd.given("record")
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		limited, cancel := cmd.withTimeout(ctx)
		defer cancel()
		catalog, err := contract.Load(limited, c)
		if err != nil {
			return err
		}

		flags.Builds = catalog.Others("")
		flags.Log = c
		return flags.compare(ctx, cmd)
	})
}

func (flags *serviceCompareFlags) compare(ctx context.Context, cmd *invocation) error {
	show, stop := statusLine(ctx, cmd.stderr, "")
	flags.Progress = show
	flags.Limit = cmd.withTimeout
	began := time.Now()
	report, err := servicediff.Run(ctx, flags.Options)
	stop()

	var unrecorded error // the result is still worth printing
	if err == nil && flags.record && flags.Log != nil {
		unrecorded = report.Record(ctx, flags.Options, began)
	}
	if unrecorded != nil && !cmd.given("record") {
		warnf(cmd, "waltz status does not know this result: %v", unrecorded)
		unrecorded = nil
	}
	if err == nil {
		err = printResult(cmd, report, func(w io.Writer) error { return printComparison(w, report) })
	}

	switch {
	case err != nil, unrecorded != nil:
		return errors.Join(err, unrecorded)
	case slices.ContainsFunc(report.Tables, func(t *servicediff.Table) bool { return t.Different > 0 }):
		return errors.New("the services disagree: see " + runbook.ServicesDisagree.URL())
	case slices.ContainsFunc(report.Tables, func(t *servicediff.Table) bool { return t.Unsettled > 0 }):
		return errors.New("some rows were never at one position in both services: let both catch up, or raise --wait")
	}
	return cmd.skip.Err(report.Incomplete...)
}

func printComparison(to io.Writer, report *servicediff.Report) error {
	w := newTable(to)
	for _, t := range report.Tables {
		fmt.Fprintf(w, "%s (%s): %s compared, %d different, %d unsettled\n",
			oneLine(t.Name), strings.Join(t.Columns, ", "), counted(t.Rows, "row"), t.Different, t.Unsettled)
		for _, key := range slices.Sorted(maps.Keys(t.Examples)) {
			fmt.Fprintf(w, "  %s\n", oneLine(t.Examples[key]))
		}
	}
	for _, text := range report.NotChecked {
		fmt.Fprintln(w, "NOT CHECKED", oneLine(text))
	}
	if report.Recorded {
		fmt.Fprintln(w, "The result is recorded for waltz status.")
	}
	return w.Flush()
}
