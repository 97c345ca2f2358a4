package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

func newServiceList() *command {
	list := func(ctx context.Context, cmd *invocation, _ []string) error {
		return listServices(ctx, cmd, func(*contract.Catalog) error { return nil })
	}
	cmd := newCommand(list, &cobra.Command{
		Use:     "list",
		Short:   "Print what the services of a log declare, and who waits for whom",
		Example: "  waltz service list --log waltz://127.0.0.1:7171",
		Args:    cobra.NoArgs,
	})
	logFlags(cmd)
	return cmd
}

func newServiceRetire() *command {
	var force, sink bool
	retire := func(ctx context.Context, cmd *invocation, args []string) error {
		found := false // the change is repeated if the answer to its write is lost
		return listServices(ctx, cmd, func(c *contract.Catalog) error {
			if !sink {
				return retireService(c, args[0], force)
			}
			if found = c.RetireSink(args[0]) || found; !found {
				return fmt.Errorf("the log lists no sink %q: see waltz service list", safeurl.Show(args[0]))
			}
			return nil
		})
	}
	cmd := newCommand(retire, &cobra.Command{
		Use:   "retire NAME",
		Short: "Let the other services of a log disregard a stopped service",
		Long: `A stopped service keeps the others from committing what it could not apply. Retire it to
end that, and its alarms in waltz status. Its tables stay. If it starts again, it must
agree with the others.`,
		Example: "  waltz service retire cards --log waltz://127.0.0.1:7171",
		Args:    cobra.ExactArgs(1),
	})
	logFlags(cmd)
	cmd.Flags().BoolVar(&force, "force", false, "retire it even if instances have not signed off")
	cmd.Flags().BoolVar(&sink, "sink", false, "NAME is a stopped sink, which plans should no longer name")
	return cmd
}

func retireService(c *contract.Catalog, name string, force bool) error {
	s := c.Service(name)
	if s == nil {
		known := xslices.Map(c.Services, func(s *contract.Service) string { return s.Name })
		return fmt.Errorf("the log has no declarations of a service %q; it has those of %q", safeurl.Show(name), known)
	}
	if !force && slices.ContainsFunc(s.Builds, func(b *contract.Build) bool { return len(b.Instances) > 0 }) {
		return fmt.Errorf("instances of %q have not signed off: stop them, or add --force if they were killed; "+
			"a running instance publishes again within %s", name, contract.RenewEvery)
	}

	c.Retire(name)
	c.MakeRoom(metadata.DeclarationsBytesMax / 2) // the status warns from there
	return nil
}

// listServices prints the catalog after a change.
func listServices(ctx context.Context, cmd *invocation, change func(*contract.Catalog) error) error {
	return askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) error {
		catalog, err := contract.Update(ctx, c, change)
		if err != nil {
			return err
		}

		d := health.Describe(catalog)
		return printResult(cmd, d, func(w io.Writer) error { return printDeclarations(w, d) })
	})
}

func printDeclarations(w io.Writer, d health.Declarations) error {
	for _, b := range d.Builds {
		fmt.Fprintf(w, "%s: build %.12s, fence %d, %s\n", oneLine(b.Service), oneLine(b.ID), b.Fence, counted(b.Instances, "instance"))
		for _, database := range b.Databases {
			fmt.Fprintf(w, "  %-8s %s\n", "runs on", oneLine(database.String()))
		}
		for _, what := range slices.Sorted(maps.Keys(b.Declares)) {
			fmt.Fprintf(w, "  %-8s %s\n", what, oneLine(strings.Join(b.Declares[what], ", ")))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Sinks)) {
		fmt.Fprintf(w, "%s: sink\n  %-8s %s\n", oneLine(name), "reads", oneLine(strings.Join(d.Sinks[name], ", ")))
	}
	for _, name := range d.Retired {
		fmt.Fprintf(w, "%s: retired\n", oneLine(name))
	}
	for _, f := range d.WithComparisons() {
		fmt.Fprintf(w, "\n%s  %s\n", f.Level, oneLine(f.String()))
	}

	_, err := fmt.Fprintln(w, "\nOnly services that have published their declarations are listed.")
	return err
}
