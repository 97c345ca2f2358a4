package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// checkTables returns an error if a table that Waltz keeps is somebody else's, or has lost its rows.
func (d *deployment) checkTables(ctx context.Context, p *plan) (all error) {
	owners, err := d.owners(ctx, p)
	if err != nil {
		return err
	}
	for _, t := range d.Program.Tables {
		if owner := owners[t.Name]; owner != "" {
			all = errors.Join(all, renamed(t.Name, owner))
		} else {
			all = errors.Join(all, d.checkTable(ctx, t, p.record.Tables[t.Name].Made))
		}
	}
	return all
}

func (d *deployment) checkTable(ctx context.Context, t *model.Table, made bool) error {
	has, err := d.catalog().Exists(ctx, t.Name)
	if err != nil {
		return err
	}
	// It is read after the table was looked for, because another instance records a table before it creates it.
	now, err := d.current(ctx)
	switch {
	case err != nil:
		return err
	case has && now.Tables[t.Name] == nil:
		const text = "the database has a table %s that Waltz has not made: give the Table another name; or raise Options.Version to %d, which builds new tables from the log"
		return d.rebuildFor(findings.Table, t.Name, fmt.Errorf(text, t.Name, d.declared.Next()))
	case !has && made:
		const text = "the table %s was dropped: raise Options.Version to %d, which builds new tables from the log; or start with an empty database; " +
			"or, if waltz service drop was interrupted, run that command again"
		return d.rebuildFor(findings.Table, t.Name, fmt.Errorf(text, t.Name, d.declared.Next()))
	case made:
		return findings.About(findings.Table, t.Name, d.lacks[t].conflict)
	}
	return nil
}

// owners returns the tables of other services. It warns of one that looks like this service under another name.
func (d *deployment) owners(ctx context.Context, p *plan) (map[string]string, error) {
	owners := map[string]string{}
	if migrated, err := d.migrated(ctx, viewstate.MetadataTable); err != nil || !migrated {
		return owners, err
	}
	all, err := d.state().AllMetadata(ctx)
	delete(all, d.Service)
	for service, text := range all {
		other, err := registry.Parse(text)
		if err != nil {
			continue // it is that service's trouble
		}
		for name := range other.Tables {
			owners[name] = service
		}
		if p.was == "" && !p.applied && len(d.Statements)+len(d.Program.Tables) == 0 && other.Applies(d.declared) {
			p.warn(findings.Service, d.Service, "another service applies the same kinds in this database: if this one is "+service+" with a new Name, the whole log is now applied to its tables again")
		}
	}
	return owners, err
}

// unmade returns the tables that the database lacks, or whose columns or indexes it lacks.
func (d *deployment) unmade(r *registry.Record) (all []*model.Table) {
	for _, t := range d.Program.Tables {
		if l := d.lacks[t]; !r.Tables[t.Name].Made || len(l.columns)+len(l.indexes) > 0 {
			all = append(all, t)
		}
	}
	return all
}

// makeTables creates and extends the tables that Waltz keeps. Each step may be repeated, because MySQL
// commits it at once.
func (d *deployment) makeTables(ctx context.Context, r *registry.Record) error {
	if err := d.inspectTables(ctx); err != nil { // another instance may have changed them
		return err
	}
	for _, t := range d.Program.Tables {
		if err := d.lacks[t].conflict; err != nil {
			return err
		}
	}
	for _, t := range d.unmade(r) {
		verb := "extend"
		change := d.extendTable
		if !r.Tables[t.Name].Made {
			verb = "create"
			change = d.createTable
		}
		err := change(ctx, t)
		if err == nil {
			err = d.recordMade(ctx, t, d.indexesNow(t))
		}
		if err != nil {
			return fmt.Errorf("%s the table %s: %w", verb, t.Name, err)
		}
	}
	return nil
}

func (d *deployment) recordMade(ctx context.Context, t *model.Table, indexes []model.SQLIndex) error {
	return d.edit(ctx, func(r *registry.Record) error {
		record := cmp.Or(r.Tables[t.Name], new(registry.Table)) // another release may have removed an unused table
		record.Made = true
		for _, ix := range indexes {
			record.Indexes = xslices.AppendNew(record.Indexes, ix.Name)
		}
		return nil
	})
}

// createTable replaces a table. No transaction has reached it, and none can until it is recorded.
func (d *deployment) createTable(ctx context.Context, t *model.Table) (err error) {
	if _, err := d.DB.ExecContext(ctx, "DROP TABLE IF EXISTS "+d.Dialect.Quote(t.Name)); err != nil {
		return err
	}
	if err := d.catalog().Create(ctx, t.In(d.Dialect).Create()); err != nil {
		return err
	}

	for _, ix := range d.indexesNow(t) {
		if ix.Columns == nil { // it may need an extension
			err = d.addIndex(ctx, t, ix)
		} else {
			_, err = d.DB.ExecContext(ctx, d.createIndexSQL(t, ix))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// extendTable adds columns and indexes to a table that other instances may be writing.
func (d *deployment) extendTable(ctx context.Context, t *model.Table) error {
	l := d.lacks[t]
	defer func() { d.lacks[t] = l }() // what remains
	for len(l.columns) > 0 {
		if err := d.addColumn(ctx, t, l.columns[0]); err != nil {
			return err
		}
		l.columns = l.columns[1:]
	}
	for len(l.indexes) > 0 {
		if err := d.addIndex(ctx, t, l.indexes[0]); err != nil {
			return err
		}
		l.indexes = l.indexes[1:]
	}
	return nil
}
