package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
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
		err = errors.Join(unclaimed(all, in.Sink.Name, in.SQLViews()), in.check(ctx))
	case v != nil:
		err = in.crashSafe(ctx)
	default:
		err = in.freeTables(ctx)
	}
	if err != nil {
		return err
	}
	p := &Publication{registry: in.Registry, views: in.SQLViews()}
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
			wrong = append(wrong, fmt.Errorf("table %s: SINK044 it is %s, so a crash would leave wrong rows in it: run ALTER TABLE %[1]s %[3]s;", in.Table(v), kind, remedy))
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

// Rights returns a warning for each table on which the sink has too few rights or too many. It changes
// nothing.
func (in Installer) Rights(ctx context.Context) ([]string, error) {
	if in.Dialect == sqldialect.SQLite { // it has no users
		return nil, nil
	}
	var warnings []string
	for _, v := range in.Sink.Views {
		table := in.Table(v)
		missing, err := in.missingRights(ctx, table, v.Columns[0].Name)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if len(missing) > 0 {
			warnings = append(warnings, fmt.Sprintf("table %s: SINK043 this user lacks rights that the sink may need: grant it %s", table, strings.Join(missing, ", ")))
		}
		drops, err := in.Registry.Catalog().MayDrop(ctx, table)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if drops {
			warnings = append(warnings, fmt.Sprintf("table %s: SINK043 this user may drop the table: run the sink as a user that has only SELECT, INSERT, UPDATE and DELETE", table))
		}
	}
	steps, err := in.Registry.stepTables(ctx, in.Store())
	if err != nil {
		return nil, err
	}
	for _, table := range steps {
		columns, err := in.columns(ctx, table)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		column := "waltz_count" // MySQL shows no columns to a user without rights, and then checks those first
		if len(columns) > 0 {
			column = slices.Min(slices.Collect(maps.Keys(columns)))
		}
		missing, err := in.missingRights(ctx, table, column)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if len(missing) > 0 {
			return append(warnings, fmt.Sprintf("table %s: SINK043 this user lacks rights that the materialized views need: grant it SELECT, INSERT, UPDATE and DELETE on all tables whose names begin with %s", table, in.Store().Prefix)), nil
		}
	}
	return warnings, nil
}

// noDefault comes from MariaDB's EXPLAIN of an INSERT without all columns, after the privileges were checked.
const noDefault = 1364

// missingRights returns the kinds of statements that the user may not run on a table. EXPLAIN needs the
// same rights as its statement, and does not run it.
func (in Installer) missingRights(ctx context.Context, table, column string) (missing []string, err error) {
	for _, statement := range []string{"SELECT 1 FROM %[1]s", "INSERT INTO %s (%s) SELECT NULL", "UPDATE %s SET %s = NULL", "DELETE FROM %[1]s"} {
		_, err := in.Registry.DB.ExecContext(ctx, "EXPLAIN "+fmt.Sprintf(statement, in.Dialect.Quote(table), in.Dialect.Quote(column)))
		if sqltable.SQLState(err) == "42501" || hasNumber(err, 1142) {
			missing = append(missing, strings.Fields(statement)[0])
		} else if err != nil && !hasNumber(err, noDefault) {
			return nil, err
		}
	}
	return missing, nil
}
