package registry

import (
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Try tries the views of a layout that a publication would change.
func (p *Publication) Try(ctx context.Context, l tables.Layout) error {
	if l.Untried {
		return nil
	}
	return p.tryLayout(ctx, l, p.toTry(ctx))
}

// toTry returns the views that must work after a publication. SQLite may have a view that only its readers
// can run, with functions of their own. It is left alone as long as its SQL is the same.
func (p *Publication) toTry(ctx context.Context) []sqlView {
	return slices.DeleteFunc(slices.Clone(p.Stale), func(v sqlView) bool {
		if p.registry.Dialect != sqldialect.SQLite || !p.Found[v.Name].View || !slices.Contains(p.old, v) {
			return false
		}
		_, err := plain.Probe(ctx, p.registry.DB, "SELECT * FROM "+sqldialect.SQLite.Quote(v.Name))
		return err != nil
	})
}

// tryLayout is like try, for a layout whose tables may not exist yet.
func (p *Publication) tryLayout(ctx context.Context, l tables.Layout, which []sqlView) error {
	v := VersionOf(l)
	missing, possible, err := p.standIns(ctx, l)
	if !possible {
		return err
	}
	// The SQL of a table's own view is known to be right. Of a materialized view, the user's SELECT is tried.
	tried := *p
	tried.views = l.Plain().SQLViews()
	return tried.try(ctx, missing, slices.DeleteFunc(slices.Clone(tried.views), func(w sqlView) bool {
		return slices.Contains(v.Tables, w.Name) || !slices.Contains(sqlviews.Names(which), w.Name)
	}))
}

// standIns returns queries with the columns of those tables of a layout that don't exist yet.
func (p *Publication) standIns(ctx context.Context, l tables.Layout) (missing []sqlView, possible bool, _ error) {
	if len(l.Sink.CreateTypes) > 0 { // as for hasOwnType
		return nil, false, nil
	}
	v := VersionOf(l)
	found, err := p.registry.publisher().Objects(ctx, v.TableNames())
	if err != nil {
		return nil, false, err
	}
	for _, view := range l.Sink.Views {
		if _, exists := found[l.Table(view)]; exists {
			continue
		}
		if slices.ContainsFunc(view.Columns, hasOwnType) { // it needs DDL, with which package sourcetypes has tried the views
			return nil, false, nil
		}
		missing = append(missing, l.StandIn(view))
	}
	if l.ViewPlan().Clock() != "" {
		missing = append(missing, sqlView{Name: l.ClockView(), SQL: "SELECT CURRENT_TIMESTAMP AS " + l.Dialect.Quote("now")})
	}
	return missing, true, nil
}

// CheckReaders returns an error if the publication of a layout would break a reader's own view. It changes nothing.
func (p *Publication) CheckReaders(ctx context.Context, l tables.Layout) error {
	missing, possible, err := p.standIns(ctx, l)
	if !possible {
		return err
	}
	return p.registry.publisher().CheckReaders(ctx, &p.Change, slices.Concat(missing, l.Plain().SQLViews()))
}

// hasOwnType reports whether the type of a column is created together with its table.
func hasOwnType(c rules.Column) bool { return c.Type.Native != nil && len(c.Type.Native.Create) > 0 }

// try lets the database check some views of a publication, as they will be afterwards. It changes nothing,
// and needs no privilege for DDL: a WITH clause gives each name its future meaning.
func (p *Publication) try(ctx context.Context, tables []sqlView, which []sqlView) error {
	const absent = "waltz_absent" // the only column of a view that will not exist
	if len(which) == 0 {
		return nil
	}
	schema, err := p.registry.Catalog().Schema(ctx)
	if err != nil {
		return err
	}
	for _, v := range which {
		i := slices.Index(p.views, v)
		before, hidden := p.views[:i], slices.Concat(p.Gone, sqlviews.Names(p.views[i:]))
		if p.registry.Dialect == sqldialect.SQLite { // there a view may read a later one
			before, hidden = slices.Delete(slices.Clone(p.views), i, i+1), append(slices.Clone(p.Gone), v.Name)
		}
		known := slices.Concat(tables, before)
		for _, name := range hidden {
			if p.Found[name].View {
				known = append(known, sqlView{Name: name, SQL: "SELECT 1 AS " + absent})
			}
		}
		columns, err := plain.Probe(ctx, p.registry.DB, plain.Bind(p.registry.Dialect, schema, v.Reads(known), v))
		names := xslices.Map(columns, (*sql.ColumnType).Name)
		switch {
		case err != nil:
		case slices.Contains(names, absent):
			err = errors.New("it reads a view that the file does not define before it")
		case len(slices.Compact(slices.Sorted(slices.Values(names)))) < len(names):
			err = errors.New("two of its columns have the same name")
		}
		if err != nil {
			return sqlviews.WrongSQL(v.Name, err)
		}
	}
	return nil
}
