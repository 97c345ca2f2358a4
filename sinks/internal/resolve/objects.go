package resolve

import (
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/capture"
)

// Object is a place where a query names a type or a function.
type Object struct {
	At      int
	Written capture.ObjectName
	Found   *capture.Object // nil unless it is the application's own
}

func (r *resolver) object(nodes []*ast.Node, at int32, call bool) {
	parts := append([]string{""}, names(nodes)...)
	if len(parts) < 2 || len(parts) > 3 || parts[1] == "pg_catalog" {
		return
	}
	name := capture.TableName{Schema: parts[len(parts)-2], Name: parts[len(parts)-1]}
	o := Object{At: int(at), Written: capture.ObjectName{TableName: name, Call: call}}
	if r.Catalog != nil {
		o.Found = r.Catalog.Object(o.Written)
	}
	schemas := []string{name.Schema}
	if o.Found != nil && name.Schema == "" {
		schemas = r.Catalog.Database.SearchPath
	}
	if o.Found != nil && (o.Found.Name.Name != name.Name || !slices.Contains(schemas, o.Found.Name.Schema)) {
		r.Renamed = append(r.Renamed, problemf(o.At, "type %s is now %s", name, o.Found.Name))
	}
	r.Objects = append(r.Objects, o)
	slices.SortFunc(r.Objects, func(a, b Object) int { return a.At - b.At })
}

// Rename returns the edit that writes the name in another way. A column that is named after a type keeps its name.
func (o Object) Rename(sql string) func(Editor) {
	return func(e Editor) {
		first := e.w.index(o.At)
		last := first
		if o.Written.Schema != "" {
			last += 2
		}
		e.w.replace(first, last, sql)
		for _, u := range e.w.unnamed {
			if u.name == o.Written.Name {
				e.w.appended[e.w.elementEnd(u.at)] = " AS " + e.w.dialect.Quote(u.name)
			}
		}
	}
}
