package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// Check returns an error if the database can't take the sink: if its rules have changed without a new
// version, if somebody else uses its names, if the database refuses the SQL of its views, or if tables
// that the user creates are not as the sink needs them. It changes nothing.
func (in Installer) Check(ctx context.Context) error {
	if err := errors.Join(in.RefusalIn(ctx, in.Registry.Catalog()), in.Registry.known(ctx)); err != nil {
		return err
	}
	all, v, err := in.installed(ctx)
	if err != nil {
		return err
	}
	if v != nil {
		in.Partitions = len(v.Start)
	}
	switch {
	case in.External:
		err = errors.Join(unclaimed(all, in.Sink.Name, viewsOf(in.Show())), in.check(ctx))
	case v != nil:
		err = in.crashSafe(ctx)
	default:
		err = in.freeTables(ctx)
	}
	if err != nil {
		return err
	}
	p := &Publication{registry: in.Registry, views: viewsOf(in.Show())}
	if !in.External {
		if p, err = in.Registry.Plan(ctx, all, VersionOf(in.Layout)); err != nil {
			return err
		}
	}
	if err := p.tryLayout(ctx, in.Layout, p.views); err != nil && (!in.External || !Refused(err)) { // another user creates external views
		return err
	}
	return nil
}

// check returns an error unless the tables that the user has created are as [Migration] creates
// them. They may have more columns and indexes. A wrong type, key or collation could give wrong values
// without any error.
func (in Installer) check(ctx context.Context) error {
	if exists, err := in.Registry.exists(ctx); err != nil {
		return err
	} else if !exists {
		return fmt.Errorf("SINK040 the table waltz_sinks does not exist%s", in.remedy())
	}
	var wrong []error
	for _, v := range in.Sink.Views {
		found, err := in.columns(ctx, in.Table(v))
		if err != nil {
			return err
		}
		if len(found) == 0 {
			wrong = append(wrong, fmt.Errorf("SINK040 there is no table %s", in.Table(v)))
			continue
		}
		keys, err := in.Registry.Catalog().UniqueKeys(ctx, in.Table(v))
		if err != nil {
			return err
		}
		for _, text := range append(in.WrongColumns(v, found), in.WrongKeys(v, keys)...) {
			wrong = append(wrong, fmt.Errorf("table %s: %s", in.Table(v), text))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%w%s", errors.Join(wrong...), in.remedy())
	}
	return errors.Join(in.crashSafe(ctx), in.CheckSteps(ctx, in.Layout))
}

// crashSafe returns an error if a table would no longer fit its mark after a crash (I7). PostgreSQL
// empties an unlogged table then, and MyISAM keeps what should be rolled back.
func (in Installer) crashSafe(ctx context.Context) error {
	var wrong []error
	for _, v := range in.Sink.Views {
		switch kind, remedy, err := in.Registry.Catalog().CrashUnsafe(ctx, in.Table(v)); {
		case kind != "":
			wrong = append(wrong, fmt.Errorf("table %s: SINK044 it is %s, so a crash would leave wrong rows in it: ALTER TABLE %[1]s %[3]s", in.Table(v), kind, remedy))
		case err != nil:
			return fmt.Errorf("look at the tables: %w", err)
		}
	}
	return errors.Join(wrong...)
}

func (in Installer) remedy() string {
	return fmt.Sprintf("\nwaltz sink plan --format goose --partitions %d prints the migration that creates the tables", in.Partitions)
}

func (in Installer) columns(ctx context.Context, table string) (map[string]sqlcatalog.Column, error) {
	found, err := in.Registry.Catalog().Columns(ctx, "", table)
	all := map[string]sqlcatalog.Column{}
	for _, c := range found {
		all[c.Name] = c
	}
	return all, err
}
