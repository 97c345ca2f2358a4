package tables

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// Bind returns a query in which the names of the sink's tables mean this version, and those of its
// derived views mean the SQL of the file. shown says whether readers see this version anyway.
// schema is that of [Registry.Schema].
//
// It puts a common table expression in front for each name that the query needs. That takes no
// privilege and no lock, as a temporary view would.
func (l Layout) Bind(schema, query string, shown bool) string {
	views, v := viewsOf(l.Show()), sqlView{SQL: query}
	if shown {
		views = views[len(l.Sink.Views):]
	}
	return plain.Bind(l.Dialect, schema, v.Reads(views), v)
}

// Definitions returns the SELECT of each view by its name, with none materialized. As with
// [Layout.Bind], the names in it mean this version and the SQL of the file.
func (r *Registry) Definitions(ctx context.Context, l Layout) (map[string]string, error) {
	schema, err := r.Schema(ctx)
	if err != nil {
		return nil, err
	}
	return plain.Selects(l.Dialect, schema, viewsOf(l.Plain().Show())), nil
}

// Mentioned returns the names of the SQL views that a query may read, directly or through others.
func (l Layout) Mentioned(query string) []string {
	return sqlviews.Names(sqlView{SQL: query}.Reads(viewsOf(l.Show())))
}
