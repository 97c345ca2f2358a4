package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// checkRenamed returns an error if a service that begins at the start of the log would write into tables which have
// the same kinds already, under another name.
func (d *deployment) checkRenamed(ctx context.Context) error {
	if migrated, err := d.migrated(ctx, viewstate.StatementsTable, viewstate.KindsTable); err != nil || !migrated {
		return err
	}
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

// checkRenamedElsewhere looks, in the preview of a service that has never served, for the same service under another
// name and Version. The two would share neither their idempotency keys nor their fence.
func (d *deployment) checkRenamedElsewhere(ctx context.Context) error {
	versions := d.preview.Versions
	if versions.Serving != nil {
		return nil
	}
	for _, v := range versions.Others {
		records, statements, err := d.previewOn(v, d.preview).services(ctx)
		if err != nil {
			d.preview.Found.Add(findings.Unchecked, findings.Service, d.Service, fmt.Sprintf("the other services in the place of version %d: %v", v.Number, err))
		}
		for _, other := range slices.Sorted(maps.Keys(records)) {
			if table := d.sharedTable(records[other], statements[other]); table != "" && other != d.Service {
				const text = "the table %s belongs to the service %q, which has the same kinds: under a new name, repeated requests would commit again: keep that Name; or, for another service, use another database"
				d.preview.Found.Refuse(findings.Service, d.Service, fmt.Errorf(text, table, other))
				return nil
			}
		}
	}
	return context.Cause(ctx)
}

// services returns the metadata and the statements of all services of the database.
func (d *deployment) services(ctx context.Context) (records map[string]string, statements map[string][]string, err error) {
	if migrated, err := d.migrated(ctx, viewstate.MetadataTable); err != nil || !migrated {
		return nil, nil, err
	}
	if records, err = d.state().AllMetadata(ctx); err != nil {
		return nil, nil, err
	}
	statements, err = d.executed(ctx)
	return records, statements, err
}

// sharedTable returns a table that the program has in common with a service that has one of its kinds, or "".
func (d *deployment) sharedTable(metadata string, statements []string) string {
	other, err := registry.Parse(metadata)
	shared := func(k *model.Kind) bool {
		return !k.Follows && other.Kinds[k.Header].DecidedOn()
	}
	if err != nil || !slices.ContainsFunc(d.Program.Kinds, shared) {
		return ""
	}
	for _, t := range d.Program.Tables {
		if other.Tables[t.Name] != nil {
			return t.Name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(createdBy(d.Dialect, statements))) {
		if d.declared.Own[name] {
			return name
		}
	}
	return ""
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
	reason := fmt.Errorf("the table %s belongs to the service %q, and under a new name the whole log would be applied to it again: keep that Name; or use another table, or another database", table, owner)
	return findings.About(findings.Table, table, reason)
}
