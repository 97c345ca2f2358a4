package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
)

// table is a table that the migrations have created.
type table struct {
	title         string // for people, and in Options.Omit
	live, scratch sqlcatalog.TableName
	columns       []string // that are compared
	key           []string // of those; all of them if the table has no usable primary key
	omitted       []string
	ofGoose       bool // it is a version table
}

// titleOf returns the title of a table, in a database whose own schema is given.
func titleOf(name sqlcatalog.TableName, schema string) string {
	if name.Schema == schema {
		return name.Name
	}
	return name.Schema + "." + name.Name
}

// prepareScratch checks the scratch database, and migrates it. It returns the tables to compare.
func (v *verification) prepareScratch(ctx context.Context) ([]table, error) {
	liveSchema, err := v.catalog(v.live).Schema(ctx)
	if err != nil {
		return nil, err
	}
	schema, err := v.catalog(v.scratch).Schema(ctx)
	if err != nil {
		return nil, fmt.Errorf("the scratch database: %w", err)
	}
	if err := v.checkScratch(ctx, schema); err != nil {
		return nil, err
	}
	if err := v.checkTimeZones(ctx); err != nil {
		return nil, err
	}

	if err := v.o.Migrate(ctx, v.scratch); err != nil {
		return nil, fmt.Errorf("migrate the scratch database: %w", err)
	}
	after, err := v.catalog(v.scratch).ReachableTables(ctx)
	if err != nil {
		return nil, err
	}

	if v.liveOnly, err = v.findLiveOnly(ctx, liveSchema, schema, after); err != nil {
		return nil, err
	}

	var all []table
	unused := slices.Clone(v.o.Omit)
	for _, created := range after {
		if strings.HasPrefix(created.Name, "waltz_") {
			continue
		}
		t := table{title: titleOf(created, schema), live: created, scratch: created}
		versions := verdicts.Migrations{Schema: created.Schema, Table: created.Name}
		if created.Schema == schema {
			t.live.Schema = liveSchema
			versions.Schema = ""
		}
		if err := v.chooseColumns(ctx, &t); err != nil {
			return nil, err
		}
		if t.ofGoose {
			v.versionTables = append(v.versionTables, versions)
		}

		unused = slices.DeleteFunc(unused, func(name string) bool { return name == t.title || slices.Contains(t.omitted, name) })
		if len(t.columns) > 0 {
			all = append(all, t)
		}
	}

	if len(unused) > 0 {
		return nil, fmt.Errorf("Options.Omit has %q, but the migrations create no such table or column", unused[0])
	}
	if len(all) == 0 {
		return nil, errors.New("the migrations have created no table to compare in the scratch database")
	}
	return all, nil
}

// findLiveOnly returns the tables of the live schema that are not among those created in the scratch schema.
func (v *verification) findLiveOnly(ctx context.Context, liveSchema, schema string, created []sqlcatalog.TableName) (names []string, _ error) {
	live, err := v.catalog(v.live).ReachableTables(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range live {
		ofProgram := t.Schema == liveSchema && !strings.HasPrefix(t.Name, "waltz_")
		replayed := slices.Contains(created, t) || slices.Contains(created, sqlcatalog.TableName{Schema: schema, Name: t.Name})
		if ofProgram && !replayed {
			names = append(names, t.Name)
		}
	}
	return names, nil
}

// checkScratch refuses an address that leads to any table. Addresses can't be compared, because many lead to one
// server. Nor do the privileges on a table prove anything, because views, functions and roles pass on others.
func (v *verification) checkScratch(ctx context.Context, schema string) error {
	if schema == "" {
		return errors.New("the scratch address names no schema or database that exists: create it first")
	}
	found, err := v.catalog(v.scratch).ReachableTables(ctx)
	if err != nil || len(found) == 0 {
		return err
	}
	return fmt.Errorf("%w: a handler or a migration could write to the table %s.%s through it: "+
		"use a new, empty database, and on MySQL or MariaDB a user who has privileges on no other one", ErrUnsafeScratch, found[0].Schema, found[0].Name)
}

// gooseColumns are those of goose's version table, whose rows tell when the migrations ran.
var gooseColumns = []string{"id", "version_id", "is_applied", "tstamp"}

// chooseColumns leaves the table without columns if none is to be compared.
func (v *verification) chooseColumns(ctx context.Context, t *table) error {
	columns, err := v.catalog(v.scratch).Columns(ctx, t.scratch.Schema, t.scratch.Name)
	if err != nil {
		return err
	}
	names := xslices.Map(columns, func(c sqlcatalog.Column) string { return c.Name })
	t.ofGoose = slices.Equal(names, gooseColumns)
	whole := slices.Contains(v.o.Omit, t.title) || t.ofGoose

	for _, name := range names {
		if whole || slices.Contains(v.o.Omit, t.title+"."+name) {
			t.omitted = append(t.omitted, t.title+"."+name)
		} else {
			t.columns = append(t.columns, name)
		}
	}

	if !whole && len(t.omitted) > 0 {
		if err := v.checkOmitted(ctx, t); err != nil {
			return err
		}
	}

	key, err := v.catalog(v.scratch).PrimaryKey(ctx, t.scratch)
	t.key = slices.DeleteFunc(slices.Clone(t.columns), func(name string) bool { return !slices.Contains(key, name) })
	if len(key) == 0 || len(t.key) < len(key) {
		t.key = t.columns
	}
	return err
}

// checkOmitted refuses to omit a column that a sequence fills, because that would hide that a rebuild changes its IDs.
func (v *verification) checkOmitted(ctx context.Context, t *table) error {
	numbered, err := v.catalog(v.scratch).SequenceColumns(ctx, t.scratch)
	for _, name := range numbered {
		column := t.title + "." + name
		if slices.Contains(t.omitted, column) && !slices.Contains(v.o.Unreferenced, column) {
			return fmt.Errorf("Options.Omit has %q, which a sequence fills, so a rebuild gives its rows other IDs: "+
				"put an ID from txcontext.Builder.NewID into the event, store that, and don't omit it; "+
				"if nothing refers to these numbers, also list the column in Options.Unreferenced", column)
		}
	}
	return err
}
