package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// lack is what a table of the database lacks for the program. The catalog tells that, and not the
// metadata. So it does not matter whether a start was killed, or an operator has run the statements.
type lack struct {
	columns  []int
	indexes  []model.SQLIndex
	dropped  []model.SQLIndex // were built once; the service can run without them
	conflict error            // an added column exists with another type
}

// inspectTables finds out what the tables lack.
func (d *deployment) inspectTables(ctx context.Context) error {
	if len(d.Program.Tables) == 0 {
		return nil
	}
	r, err := d.current(ctx)
	if err != nil {
		return err
	}
	d.lacks = map[*model.Table]lack{}
	d.declared.Conflicts = map[string]bool{}
	for _, t := range d.Program.Tables {
		if d.lacks[t], err = d.inspectTable(ctx, t, r.Tables[t.Name]); err != nil {
			return err
		}
		d.declared.Conflicts[t.Name] = d.lacks[t].conflict != nil
	}
	return nil
}

func (d *deployment) inspectTable(ctx context.Context, t *model.Table, was *registry.Table) (l lack, err error) {
	if was == nil || !was.Made {
		return l, nil
	}
	added, only := columnlist.Added(was.Columns, t.Rows.String())
	if !only { // it is refused, or created again
		return l, nil
	}
	if len(added) > 0 {
		if l, err = d.inspectColumns(ctx, t, added); err != nil {
			return l, err
		}
	}
	for _, ix := range d.indexesNow(t) {
		// An unused column may have been dropped, and its indexes with it. An edited SQLIndex is dropped by hand.
		unused := slices.ContainsFunc(ix.Columns, func(name string) bool { return slices.Contains(added, name) })
		built := !unused && ix.Columns != nil && slices.Contains(was.Indexes, ix.Name)
		state, err := d.catalog().Index(ctx, t.Name, ix.Name)
		switch {
		case err != nil:
			return l, err
		case state == sqlcatalog.IndexValid:
		case built:
			l.dropped = append(l.dropped, ix)
		default:
			l.indexes = append(l.indexes, ix)
		}
	}
	return l, nil
}

// restoreIndexes builds the indexes that somebody has dropped. A failure does not stop the start.
func (d *deployment) restoreIndexes(ctx context.Context) {
	for _, t := range d.Program.Tables {
		for _, ix := range d.lacks[t].dropped {
			if err := d.addIndex(ctx, t, ix); err != nil {
				d.Logger.Warn("a missing index could not be created: run the statement as the owner of the table",
					"table", t.Name, "sql", d.addIndexSQL(t, ix), "error", err)
			}
		}
	}
}

func (d *deployment) inspectColumns(ctx context.Context, t *model.Table, added []string) (l lack, _ error) {
	all, err := d.catalog().Columns(ctx, "", t.Name)
	if err != nil {
		return l, err
	}
	in := t.In(d.Dialect)
	for _, name := range added {
		column := t.Rows.Column(name)
		at := slices.IndexFunc(all, func(c sqlcatalog.Column) bool { return strings.EqualFold(c.Name, name) })
		if at < 0 {
			l.columns = append(l.columns, column)
			continue
		}
		fits, err := d.catalog().Fits(ctx, all[at], in.Limited(column))
		if err != nil {
			return l, err
		}
		if !fits {
			// Waltz does not drop it. An instance that has it may be running, and about to write a value.
			l.conflict = fmt.Errorf("the table %s has an unused column %s of the type %s, perhaps from another release, and this program needs %s: give the column another name; or stop all instances that have it, and run: ALTER TABLE %s DROP COLUMN %s",
				t.Name, name, all[at].Declared, in.Define(column), d.Dialect.Quote(t.Name), d.Dialect.Quote(name))
		}
	}
	return l, nil
}

// byHand adds the statements that remain to the error of a change.
func (d *deployment) byHand(ctx context.Context, err error) error {
	var statements []string
	for _, t := range d.Program.Tables {
		l := d.lacks[t]
		if l.conflict != nil {
			continue
		}
		for _, column := range l.columns {
			statements = append(statements, d.addColumnSQL(t, column))
		}
		for _, ix := range l.indexes {
			if state, _ := d.catalog().Index(ctx, t.Name, ix.Name); state == sqlcatalog.IndexInvalid { // err matters more
				statements = append(statements, sqlviews.DropIndex(ix.Name))
			}
			statements = append(statements, d.addIndexSQL(t, ix))
		}
	}
	if err == nil || len(statements) == 0 {
		return err
	}
	return manualError{fmt.Errorf("%w\nif the service may not change its tables, run this as their owner, and start it again:\n%s;", err, strings.Join(statements, ";\n"))}
}

// manualError ends with the statements that cure it.
type manualError struct{ error }

func (e manualError) Unwrap() error { return e.error }
