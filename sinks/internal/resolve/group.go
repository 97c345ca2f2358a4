package resolve

import (
	"cmp"
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/capture"
)

// grouping has the columns that a GROUP BY names.
type grouping struct {
	selected  []field         // the query's select list
	always    map[origin]int  // those in every group's key, with the offset of their element
	sometimes map[origin]bool // those in ROLLUP, CUBE or GROUPING SETS
}

// groupBy resolves GROUP BY. Call it after resolving the clauses that are computed for each group. It records the
// ungrouped columns in those clauses that are functionally dependent on a grouped primary key.
func (r *resolver) groupBy(s *scope, elements []*ast.Node, selected []field) {
	loose := slices.Clone(s.loose)
	g := &grouping{selected: selected, always: map[origin]int{}, sometimes: map[origin]bool{}}
	for _, n := range elements {
		r.groupElement(s, g, n, true)
	}
	slices.SortFunc(loose, func(a, b origin) int { return cmp.Or(a.table.At-b.table.At, a.index-b.index) })
	for _, o := range slices.Compact(loose) {
		if _, is := g.always[o]; is || g.sometimes[o] || !groupable(&o.column().Type) {
			continue
		}
		if at, has := g.key(o.table); has {
			r.dependents = append(r.dependents, dependent{at, o})
		}
	}
}

// key reports whether every group has the whole key of a table, and returns the offset of its last column.
func (g *grouping) key(t *Table) (at int, has bool) {
	keys := 0
	for o, columnAt := range g.always {
		if o.table == t && slices.Contains(t.Found.Key, o.column().Number) {
			at = max(at, columnAt)
			keys++
		}
	}
	return at, keys > 0 && keys == len(t.Found.Key)
}

// ungroupable are the built-in types by which PostgreSQL can't group. If a query needs such a column in GROUP BY,
// the target says so, and the user can group by the expression that reads it.
var ungroupable = []string{"box", "circle", "json", "jsonpath", "line", "lseg", "path", "point", "polygon", "xml"}

func groupable(t *capture.Type) bool {
	return t.Schema != "pg_catalog" || !slices.Contains(ungroupable, t.Name)
}

// groupElement resolves an element of GROUP BY, or a part of one.
func (r *resolver) groupElement(s *scope, g *grouping, n *ast.Node, always bool) {
	if set := n.GetGroupingSet(); set != nil {
		for _, part := range set.Content {
			r.groupElement(s, g, part, false)
		}
		return
	}
	if row := n.GetRowExpr(); row.GetRowFormat() == ast.CoercionForm_COERCE_IMPLICIT_CAST { // (a, b) is a list here
		for _, part := range row.Args {
			r.groupElement(s, g, part, always)
		}
		return
	}
	switch f, at := r.groupKey(s, n, g.selected); {
	case !f.direct:
	case always:
		g.always[f.origin] = at
	default:
		g.sometimes[f.origin] = true
	}
}

// groupKey resolves an expression in GROUP BY. There, a name means a column of FROM first. If the expression is
// a column, it returns that, and its offset.
func (r *resolver) groupKey(s *scope, n *ast.Node, selected []field) (_ field, at int) {
	if ref := n.GetColumnRef(); ref != nil {
		if named(bareName(n), s.visible()...) == nil {
			if f, is := r.output(n, relation{fields: selected}); is {
				return f, int(ref.Location)
			}
		}
		return r.columnRef(s, ref), int(ref.Location)
	}
	if position := int(n.GetAConst().GetIval().GetIval()); position >= 1 && position <= len(selected) {
		return selected[position-1], int(n.GetAConst().Location)
	}
	r.expr(s, n)
	return field{}, 0
}
