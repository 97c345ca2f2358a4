package binding

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// resolveBound resolves a query with the names that the catalog has for it.
func (f *File) resolveBound(q query, env resolve.Environment) *resolve.Result {
	written := q.parsed.Resolve(env)
	if env.Catalog == nil || env.Catalog.Names[q.digest] == nil {
		return written
	}
	env.Names = env.Catalog.Names[q.digest]
	bound := q.parsed.Resolve(env)
	if written.Same(bound) {
		return written
	}
	return bound
}

// valid reports whether a result has no problems, and uses only columns that some target can have.
func (q query) valid(r *resolve.Result) bool {
	refused := func(t *resolve.Table) bool {
		return slices.ContainsFunc(t.Found.Columns, func(c capture.Column) bool {
			_, used := t.Used[c.Number]
			return used && (c.Refusal != "" || c.Type.Is("money") && !c.Type.Array)
		})
	}
	return len(r.Problems) == 0 && (q.view == "" || len(r.Duplicates()) == 0) && !slices.ContainsFunc(r.Tables, refused)
}

// Names returns what the names in the files are bound to. c has what they were bound to before.
func (files Files) Names(c *capture.Catalog) capture.Names {
	names := capture.Names{}
	for _, f := range files {
		for i, result := range f.resolve(c, f.Mistakes()) {
			q := f.queries[i]
			tables, known := c.Names[q.digest]
			if !known && !result.Bound && q.valid(result) {
				tables = result.Bind()
			} else if !known {
				continue
			}
			tables = slices.DeleteFunc(slices.Clone(tables), func(t capture.BoundTable) bool { return t.Type })
			tables = xslices.Map(tables, func(t capture.BoundTable) capture.BoundTable { return t.Follow(c) })
			for _, o := range result.Objects {
				if o.Found != nil && !o.Written.Call && len(c.Tables) > 0 {
					publication := c.Tables[0].Identity.Publication
					tables = append(tables, capture.BoundTable{Type: true, At: o.At, Written: o.Written.TableName, OID: o.Found.OID, Publication: publication})
				}
			}
			names[q.digest] = tables
		}
	}
	return names
}

// forSource returns a query whose names are bound, as the source can run it.
func forSource(r *resolve.Result) string {
	const d = sqldialect.PostgreSQL
	tables := map[capture.TableName]resolve.Mirror{}
	for _, t := range r.Tables {
		tables[t.Found.TableName] = resolve.Mirror{
			Name:    d.Quote(t.Found.Schema) + "." + d.Quote(t.Found.Name),
			Numbers: xslices.Map(t.Found.Columns, func(c capture.Column) int { return c.Number }),
			Columns: xslices.Map(t.Found.Columns, func(c capture.Column) string { return c.Name }),
		}
	}
	var edits []func(resolve.Editor)
	for _, o := range r.Objects {
		if o.Found != nil {
			edits = append(edits, o.Rename(d.Quote(o.Found.Name.Schema)+"."+d.Quote(o.Found.Name.Name)))
		}
	}
	rewritten, _ := r.Rewrite(d, tables, edits...) // only other databases and the names of mirrors cause problems
	return rewritten.SQL
}
