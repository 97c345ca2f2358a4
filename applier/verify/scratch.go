package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// table is a table that the migrations have created.
type table struct {
	title         string // for people, and in Options.Omit
	live, scratch sqlcatalog.TableName
	columns       []string // that are compared
	key           []string // of those; all of them if the table has no usable primary key
	omitted       []string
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
	before, err := v.checkScratch(ctx, schema)
	if err != nil {
		return nil, err
	}

	if err := v.o.Migrate(ctx, v.scratch); err != nil {
		return nil, fmt.Errorf("migrate the scratch database: %w", err)
	}
	after, err := v.catalog(v.scratch).ReachableTables(ctx)
	if err != nil {
		return nil, err
	}

	var all []table
	unused := slices.Clone(v.o.Omit)
	for _, created := range after {
		if contains(before, created.TableName) || strings.HasPrefix(created.Name, "waltz_") {
			continue
		}
		t := table{title: created.Schema + "." + created.Name, live: created.TableName, scratch: created.TableName}
		if created.Schema == schema {
			t.title = created.Name
			t.live.Schema = liveSchema
		}
		if err := v.chooseColumns(ctx, &t); err != nil {
			return nil, err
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

// checkScratch returns the tables that the scratch user finds, unless it could write to a live one. It compares
// names and not addresses, because many addresses can lead to one server, or to its replica.
func (v *verification) checkScratch(ctx context.Context, schema string) ([]sqlcatalog.ReachableTable, error) {
	if schema == "" {
		return nil, errors.New("the scratch address names no schema or database that exists: create it first")
	}
	found, err := v.catalog(v.scratch).ReachableTables(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(found, func(t sqlcatalog.ReachableTable) bool { return t.Schema == schema }); i >= 0 {
		return nil, fmt.Errorf("%w: it has the table %s already: use an empty database", ErrUnsafeScratch, found[i].Name)
	}

	live, err := v.catalog(v.live).ReachableTables(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range found {
		if t.Writable && contains(live, t.TableName) {
			return nil, fmt.Errorf("%w: a handler or a migration could write to %s.%s through it: "+
				"use another server, a user with no privileges on the live tables, or on PostgreSQL another database", ErrUnsafeScratch, t.Schema, t.Name)
		}
	}
	return found, nil
}

func contains(all []sqlcatalog.ReachableTable, name sqlcatalog.TableName) bool {
	return slices.ContainsFunc(all, func(t sqlcatalog.ReachableTable) bool { return t.TableName == name })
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
	whole := slices.Contains(v.o.Omit, t.title) || slices.Equal(names, gooseColumns)

	for _, name := range names {
		if whole || slices.Contains(v.o.Omit, t.title+"."+name) {
			t.omitted = append(t.omitted, t.title+"."+name)
		} else {
			t.columns = append(t.columns, name)
		}
	}

	key, err := v.catalog(v.scratch).PrimaryKey(ctx, t.scratch)
	t.key = slices.DeleteFunc(slices.Clone(t.columns), func(name string) bool { return !slices.Contains(key, name) })
	if len(key) == 0 || len(t.key) < len(key) {
		t.key = t.columns
	}
	return err
}
