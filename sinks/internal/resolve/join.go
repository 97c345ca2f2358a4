package resolve

import (
	"slices"

	"github.com/sqlc-dev/oliphant/ast"
)

// join resolves a join. Its columns are those of USING, and then the others of both sides.
func (r *resolver) join(n *ast.JoinExpr, before []relation, outer *scope) []relation {
	lefts := r.from(n.Larg, before, outer)
	rights := r.from(n.Rarg, slices.Concat(before, lefts), outer)
	left, right := lefts[len(lefts)-1], rights[len(rights)-1]
	sides := slices.Concat(lefts, rights)
	r.expr(&scope{outer: outer, relations: sides}, n.Quals)

	at := 0
	if len(r.Tables) > 0 { // the parser does not note where USING is
		at = r.Tables[len(r.Tables)-1].At
	}
	using := names(n.UsingClause)
	if n.IsNatural {
		using = r.common(left, right, at)
	}
	var merged []field
	for _, name := range using {
		merged = append(merged, r.merge(n.Jointype, name, left, right, r.usingAt(name, at)))
	}
	r.Values[n] = valuesOf(merged)
	markOptional(n.Jointype, lefts, rights)
	all := relation{fields: slices.Clone(merged), open: left.open || right.open}
	leading := fieldNames(left)[:min(len(using), len(left.fields))]
	all.reordered = left.reordered || right.reordered || !slices.Equal(leading, using) ||
		len(using) > 0 && n.Jointype == ast.JoinType_JOIN_RIGHT
	for _, f := range slices.Concat(left.fields, right.fields) {
		if !slices.Contains(using, f.name) {
			all.fields = append(all.fields, f)
		}
	}
	if n.Alias != nil {
		r.separate(sides)
		if len(n.Alias.Colnames) > 0 {
			all.fields = starOf(all, at)
		}
		return []relation{r.aliased(all, n.Alias, at)}
	}
	sides = slices.DeleteFunc(sides, func(rel relation) bool { return rel.name == "" })
	if n.JoinUsingAlias != nil {
		sides = append(sides, relation{name: n.JoinUsingAlias.Aliasname, fields: merged})
	}
	for i := range sides {
		sides[i].joined = true
	}
	return append(sides, all)
}

// common returns the names by which NATURAL joins two relations.
func (r *resolver) common(left, right relation, at int) (using []string) {
	if r.Catalog != nil && len(r.Problems) == 0 && (left.open || right.open) {
		r.refuse(at, "the columns of a function are not known, so NATURAL can't join it: write USING")
	}
	for _, f := range left.fields {
		if _, has := r.pick(f.name, at, right); has {
			using = append(using, f.name)
		}
	}
	return using
}

// usingAt returns the offset of a name in the first USING after an offset, or else that offset.
func (r *resolver) usingAt(name string, at int) int {
	q := r.query
	i := q.index(at)
	for i < len(q.tokens) && q.word(i) != "using" {
		i++
	}
	for ; i < len(q.tokens) && q.word(i) != ")"; i++ {
		if q.name(i) == name {
			return int(q.tokens[i].Start)
		}
	}
	return at
}

// merge uses a column of USING on both sides, and returns the join's column.
func (r *resolver) merge(kind ast.JoinType, name string, left, right relation, at int) field {
	fromLeft := r.qualified(new(scope), left, name, at)
	fromRight := r.qualified(new(scope), right, name, at)
	merged := fromLeft
	if kind == ast.JoinType_JOIN_RIGHT {
		merged = fromRight
	}
	merged.name = name
	merged.value = &Value{Name: name, From: []*Value{fromLeft.value, fromRight.value}}
	merged.direct = merged.direct && kind != ast.JoinType_JOIN_FULL
	return merged
}
