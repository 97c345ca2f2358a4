package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

type serviceDropFlags struct {
	options servicedb.DropOptions
	version int
}

func newServiceDrop() *command {
	var flags serviceDropFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "drop NAME",
		Short: "Remove the tables of one version of a service",
		Long: `Remove one version of a service: its tables, idempotency keys, dead letters, high-water
marks and deploy metadata. The log stays, so the version can be built again. Stop the
version's instances first.

The tables are those of NewTable and of Options.Tables. Tables that another service also
declares stay, and so do those of your own migrations. If the command is interrupted, run
it again.`,
		Example: `  waltz service drop seats --version 1 --db postgres://owner@localhost/app
  waltz service drop seats --version 1 --db sqlite:///var/tmp/seats.db --dry-run`,
		Args: cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	f := cmd.Flags()
	f.IntVar(&flags.version, "version", 0, "version to remove")
	f.DurationVar(&flags.options.Idle, "idle", time.Minute, "refuse a version that an instance has written within this time")
	f.BoolVar(&flags.options.Force, "force", false, "also remove the active version with its fixed names, or one that is being written")
	f.BoolVar(&flags.options.OwnTables, "own-tables", false, "confirm that the tables of Options.Tables have nothing but what the log has")
	f.BoolVar(&flags.options.DryRun, "dry-run", false, "only print what would be removed")
	need(cmd, "version")
	return cmd
}

type serviceDropResult struct {
	Service    string   `json:"service"`
	Version    int      `json:"version"`
	Place      string   `json:"place"` // "" if the database has no such version
	Removed    bool     `json:"removed"`
	Tables     []string `json:"tables"`
	Shared     []string `json:"shared"` // tables that stay, because another service declares them
	FixedNames []string `json:"fixed_names"`
	Empty      bool     `json:"empty"` // the place of a later version has no other view
}

func (flags *serviceDropFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	o := flags.options
	err := checkVersion(cmd, flags.version)
	if o.Idle < 0 {
		err = errors.Join(err, usagef("--idle %s: want 0 or more", o.Idle))
	}
	if err != nil {
		return err
	}
	survey, err := findServices(ctx, cmd)
	if err != nil {
		return err
	}
	out := serviceDropResult{Service: args[0], Version: flags.version, Tables: []string{}, Shared: []string{}, FixedNames: []string{}}
	versions := survey.Of(out.Service)
	switch i := slices.IndexFunc(versions, func(v servicedb.Version) bool { return v.Version == flags.version }); {
	case i >= 0:
		if err := out.drop(ctx, cmd, &versions[i], o); err != nil {
			return err
		}
	case survey.Hides(flags.version):
		return fmt.Errorf("version %d of service %s is not in what could be read: connect as the owner of its tables", flags.version, out.Service)
	case len(versions) == 0 && !o.Force: // with --force, the last version may have been removed before
		return noService(cmd, out.Service)
	}
	if cmd.wantsJSON() {
		return printObject(cmd, out)
	}
	out.print(cmd.stdout)
	return nil
}

func (out *serviceDropResult) drop(ctx context.Context, cmd *invocation, v *servicedb.Version, o servicedb.DropOptions) error {
	dropped, err := servicedb.Drop(ctx, cmd.db, v, o)
	about := fmt.Sprintf("version %d of service %s", v.Version, v.Service)
	switch {
	case errors.Is(err, servicedb.ErrActive):
		return fmt.Errorf("%s was not removed, because %w: let another version take over first, or use --force", about, err)
	case errors.Is(err, servicedb.ErrWritten):
		return fmt.Errorf("%s was not removed, because %w: stop its instances and wait for --idle %s, or use --force", about, err, o.Idle)
	case errors.Is(err, servicedb.ErrOwnTables):
		return fmt.Errorf("%s was not removed, because %w; if all their rows come from the log, add --own-tables", about, err)
	case errors.Is(err, sqlviews.ErrInUse):
		return fmt.Errorf("remove %s: %w; run the command again when that has ended", about, sqlviews.ErrInUse)
	case err != nil:
		return fmt.Errorf("remove %s: %w", about, err)
	}
	out.Place = v.Place.Name
	out.Removed = !o.DryRun
	out.Tables = relationNames(dropped.Relations)
	out.Shared = jsonList(dropped.Shared)
	out.FixedNames = jsonList(v.ReadableNames())
	out.Empty = dropped.Last && v.Place.Version > 0
	return nil
}

func (out *serviceDropResult) print(w io.Writer) {
	if out.Place == "" {
		fmt.Fprintf(w, "the database has no version %d of service %s: there is nothing to remove\n", out.Version, out.Service)
		return
	}
	verb := "would be"
	if out.Removed {
		verb = "is"
	}
	fmt.Fprintf(w, "version %d of service %s (%s) %s removed\n", out.Version, out.Service, out.Place, verb)
	for _, line := range []struct {
		label string
		names []string
	}{{"tables", out.Tables}, {"fixed names", out.FixedNames}, {"tables that stay, because another service declares them", out.Shared}} {
		if len(line.names) > 0 {
			fmt.Fprintf(w, "%s: %s\n", line.label, strings.Join(line.names, ", "))
		}
	}
	if len(out.Tables)+len(out.FixedNames) == 0 || len(out.Shared) > 0 {
		fmt.Fprintln(w, "a new start of this version applies the whole log again: first remove its rows from the tables that stay")
	}
	if out.Empty && out.Removed {
		fmt.Fprintf(w, "Waltz no longer needs %s\n", out.Place)
	}
}
