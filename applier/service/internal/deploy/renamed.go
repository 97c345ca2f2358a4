package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// checkRenamed returns an error if a service that begins at the start of the log would write into tables which have
// the same kinds already, under another name.
func (d *deployment) checkRenamed(ctx context.Context) error {
	statements, err1 := d.state().Statements(ctx)
	kinds, err2 := d.state().Kinds(ctx)
	schema, err3 := d.catalog().Schema(ctx)
	existing, err4 := d.catalog().Relations(ctx)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	own := mayCreate(d.Dialect, d.Statements, schema, existing)
	for _, other := range slices.Sorted(maps.Keys(statements)) {
		shared := slices.ContainsFunc(d.Program.Kinds, func(k *model.Kind) bool { return slices.Contains(kinds[other], k.Name) })
		if other == d.Service || !shared {
			continue
		}
		for _, table := range mayCreate(d.Dialect, statements[other], schema, existing) {
			if table.View || !slices.Contains(own, table) {
				continue
			}
			filled, err := d.hasRows(ctx, table)
			if err != nil {
				return fmt.Errorf("look for another service's rows in the table %s: %w", table.Name, err)
			}
			if filled {
				return renamed(table.Name, other)
			}
		}
	}
	return nil
}

// mayCreate returns what some statements create, and those existing tables of a schema that they may
// have created. A statement with CREATE TABLE in a string may build any name from its strings.
func mayCreate(d sqldialect.Dialect, statements []string, schema string, existing []sqlcatalog.Relation) []sqlcatalog.Definition {
	names := slices.Collect(maps.Keys(createdBy(d, statements)))
	for _, statement := range statements {
		var words []string
		for _, t := range sqllex.Executed(d, statement) {
			if t.Kind == sqllex.String {
				words = append(words, sqllex.Words(t.Content())...)
			}
		}
		if slices.Contains(words, "create") && slices.Contains(words, "table") {
			names = append(names, words...)
		}
	}
	all := sqlcatalog.Definitions(d, schema, statements)
	for _, r := range existing {
		if slices.Contains(names, strings.ToLower(r.Name)) {
			all = append(all, sqlcatalog.Definition{Schema: schema, Relation: r})
		}
	}
	return all
}

// hasRows reports whether a table exists and has rows.
func (d *deployment) hasRows(ctx context.Context, table sqlcatalog.Definition) (bool, error) {
	columns, err := d.catalog().Columns(ctx, table.Schema, table.Name)
	if err != nil || len(columns) == 0 {
		return false, err
	}
	name := d.Dialect.Quote(table.Schema) + "." + d.Dialect.Quote(table.Name)
	rows, err := sqltable.Strings(ctx, sqltable.Standard(d.DB), 1, "SELECT 'x' FROM "+name+" LIMIT 1")
	return len(rows) > 0, err
}

func renamed(table, owner string) error {
	return fmt.Errorf("the table %s belongs to the service %q, and under a new name the whole log would be applied to it again: keep that Name; or use another table, or another database", table, owner)
}
