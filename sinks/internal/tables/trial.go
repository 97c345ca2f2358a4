package tables

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// tryChanges tries the views of a layout that a publication would change.
func (r *Registry) tryChanges(ctx context.Context, l Layout, p *publication) error {
	if l.Untried {
		return nil
	}
	return r.tryLayout(ctx, l, p, r.toTry(ctx, p))
}

// toTry returns the views that must work after a publication. SQLite may have a view that only its readers
// can run, with functions of their own. It is left alone as long as its SQL is the same.
func (r *Registry) toTry(ctx context.Context, p *publication) []sqlView {
	return slices.DeleteFunc(slices.Clone(p.Stale), func(v sqlView) bool {
		if r.Dialect != sqldialect.SQLite || !p.Found[v.Name].View || !slices.Contains(p.old, v) {
			return false
		}
		_, err := plain.Probe(ctx, r.DB, "SELECT * FROM "+sqldialect.SQLite.Quote(v.Name))
		return err != nil
	})
}

// tryLayout is like try, for a layout whose tables may not exist yet.
func (r *Registry) tryLayout(ctx context.Context, l Layout, p *publication, which []sqlView) error {
	v := l.version()
	found, err := r.publisher().Objects(ctx, v.tables())
	if err != nil {
		return err
	}
	var missing []sqlView
	for _, view := range l.Sink.Views {
		if _, exists := found[l.Table(view)]; exists {
			continue
		}
		if slices.ContainsFunc(view.Columns, hasOwnType) { // it needs DDL, with which package sourcetypes has tried the views
			return nil
		}
		missing = append(missing, l.standIn(view))
	}
	if l.plan().Clock() != "" {
		missing = append(missing, sqlView{Name: l.ClockView(), SQL: "SELECT CURRENT_TIMESTAMP AS " + l.Dialect.Quote("now")})
	}
	// The SQL of a table's own view is known to be right. Of a materialized view, the user's SELECT is tried.
	tried := *p
	tried.views = viewsOf(l.Plain().Show())
	return r.try(ctx, missing, &tried, slices.DeleteFunc(slices.Clone(tried.views), func(w sqlView) bool {
		return slices.Contains(v.Tables, w.Name) || !slices.Contains(sqlviews.Names(which), w.Name)
	}))
}

// hasOwnType reports whether the type of a column is created together with its table.
func hasOwnType(c rules.Column) bool { return c.Type.Native != nil && len(c.Type.Native.Create) > 0 }

// standIn returns a query with the name and the columns of a table.
func (l Layout) standIn(v *rules.View) sqlView {
	columns := []string{"0 AS " + partitionColumn}
	for i := range v.Columns {
		c := &v.Columns[i]
		null := "CAST(NULL AS " + l.columnType(v, i) + ")"
		if l.Dialect == sqldialect.MySQL { // its CAST knows other types than its tables
			switch c.Type.Kind {
			case schema.Int64, schema.Int32, schema.Bool:
				null = "CAST(NULL AS SIGNED)"
			case schema.Bytes:
				null = "CAST(NULL AS BINARY)"
			case schema.Text, schema.UUID, schema.JSON:
				null = "CAST(NULL AS CHAR) COLLATE utf8mb4_bin"
			}
		}
		columns = append(columns, null+" AS "+l.Dialect.Quote(c.Name))
	}
	return sqlView{Name: l.Table(v), SQL: "SELECT " + strings.Join(columns, ", ")}
}

// try lets the database check some views of a publication, as they will be afterwards. It changes nothing,
// and needs no privilege for DDL: a WITH clause gives each name its future meaning.
func (r *Registry) try(ctx context.Context, tables []sqlView, p *publication, which []sqlView) error {
	const absent = "waltz_absent" // the only column of a view that will not exist
	if len(which) == 0 {
		return nil
	}
	schema, err := r.Schema(ctx)
	if err != nil {
		return err
	}
	for _, v := range which {
		i := slices.Index(p.views, v)
		before, hidden := p.views[:i], slices.Concat(p.Gone, sqlviews.Names(p.views[i:]))
		if r.Dialect == sqldialect.SQLite { // there a view may read a later one
			before, hidden = slices.Delete(slices.Clone(p.views), i, i+1), append(slices.Clone(p.Gone), v.Name)
		}
		known := slices.Concat(tables, before)
		for _, name := range hidden {
			if p.Found[name].View {
				known = append(known, sqlView{Name: name, SQL: "SELECT 1 AS " + absent})
			}
		}
		columns, err := plain.Probe(ctx, r.DB, plain.Bind(r.Dialect, schema, v.Reads(known), v))
		var names []string
		for _, column := range columns {
			names = append(names, column.Name())
		}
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

// Schema returns the name with which SQL can qualify the views of a sink.
func (r *Registry) Schema(ctx context.Context) (string, error) { return r.catalog().Schema(ctx) }
