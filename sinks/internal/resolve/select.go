package resolve

import (
	"fmt"
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
)

// columnsMax is PostgreSQL's limit for a select list.
const columnsMax = 1664

// withQuery is a query of a WITH clause.
type withQuery struct {
	node    *ast.CommonTableExpr
	scope   *scope
	started bool
	result  relation
}

// selectStmt resolves a query, and returns its columns. Those that a * has selected may not be used yet.
// For a set operation, first is called with the columns before the second operand is read. It may be nil.
func (r *resolver) selectStmt(n *ast.SelectStmt, outer *scope, first func(relation)) relation {
	if n.IntoClause != nil || len(n.LockingClause) > 0 {
		r.refuse(0, "a view only reads: remove INTO, FOR UPDATE or FOR SHARE")
	}
	outer = r.with(n.WithClause, outer)
	s := &scope{outer: outer}
	var result relation
	switch {
	case n.Larg != nil:
		result = r.selectStmt(n.Larg, outer, nil)
		r.useAll(result, 0)
		if first != nil {
			first(result)
		}
		second := r.selectStmt(n.Rarg, outer, nil)
		r.useAll(second, 0)
		result = united(result, second)
	case len(n.ValuesLists) > 0:
		r.exprs(s, n.ValuesLists)
		for i := range n.ValuesLists[0].GetList().GetItems() {
			result.fields = append(result.fields, field{name: fmt.Sprint("column", i+1), value: listed(n.ValuesLists, i)})
		}
	default:
		return r.clauses(s, n)
	}
	r.Values[n] = valuesOf(result.fields)
	s.relations = []relation{result}
	r.exprs(s, n.SortClause)
	r.expr(s, n.LimitCount)
	r.expr(s, n.LimitOffset)
	return result
}

// with resolves a WITH clause, which may be nil, and returns the scope that has its queries.
func (r *resolver) with(clause *ast.WithClause, outer *scope) *scope {
	if clause == nil {
		return outer
	}
	s := &scope{outer: outer}
	for _, n := range clause.Ctes {
		w := &withQuery{node: n.GetCommonTableExpr(), scope: s}
		if !clause.Recursive { // it sees only those before it
			w.scope = &scope{outer: outer, with: s.with}
		}
		s.with = append(s.with, w)
		r.withs[w.node.Ctename] = int(w.node.Location)
	}
	for _, w := range s.with {
		r.withResult(w)
	}
	return s
}

// withResult returns the columns of a query of WITH. It resolves the query when it is first called.
func (r *resolver) withResult(w *withQuery) relation {
	if w.started {
		return w.result
	}
	w.started = true
	w.result = relation{open: true}
	at := int(w.node.Location)
	query := w.node.Ctequery.GetSelectStmt()
	if query == nil {
		r.refuse(at, "a view only reads: WITH must have a SELECT")
		return w.result
	}
	set := func(result relation) {
		w.result = r.renamed(result, names(w.node.Aliascolnames), at)
		search, cycle := w.node.SearchClause, w.node.CycleClause
		for _, name := range []string{search.GetSearchSeqColumn(), cycle.GetCycleMarkColumn(), cycle.GetCyclePathColumn()} {
			if name != "" {
				w.result.fields = append(w.result.fields, field{name: name})
			}
		}
	}
	set(r.selectStmt(query, w.scope, set))
	return w.result
}

// clauses resolves a query that is neither a set operation nor VALUES.
func (r *resolver) clauses(s *scope, n *ast.SelectStmt) relation {
	for _, item := range n.FromClause {
		s.relations = append(s.relations, r.from(item, s.relations, s.outer)...)
	}
	r.separate(s.relations)
	r.expr(s, n.WhereClause)
	s.loose = nil
	result, selected := r.selectList(s, n.TargetList)
	r.Values[n] = valuesOf(result.fields)
	if len(n.GroupClause) > 0 || len(n.DistinctClause) > 0 && n.DistinctClause[0].GetNode() == nil {
		for _, f := range selected {
			r.read(s, f, 0)
		}
	}
	r.expr(s, n.HavingClause)
	r.exprs(s, n.WindowClause)
	for _, key := range n.DistinctClause {
		r.sortKey(s, key, result)
	}
	for _, by := range n.SortClause {
		r.sortKey(s, by.GetSortBy().GetNode(), result)
	}
	r.groupBy(s, n.GroupClause, selected)
	r.expr(s, n.LimitCount)
	r.expr(s, n.LimitOffset)
	return result
}

// selectList returns the columns of a query twice: as others see them, and as the query itself does.
func (r *resolver) selectList(s *scope, targets []*ast.Node) (result relation, selected []field) {
	for _, n := range targets {
		target := n.GetResTarget()
		at := int(target.Location)
		if from, is := r.expansion(s, target.Val); is {
			for _, rel := range from {
				selected = append(selected, starOf(rel, at)...)
				result.open = result.open || rel.open
				if rel.reordered {
					r.reorderedStars = append(r.reorderedStars, at)
				}
			}
		} else {
			selected = append(selected, r.target(s, target))
		}
		if len(selected) > columnsMax {
			r.refuse(at, "the SELECT has more than %d columns: name those that you need", columnsMax)
			return relation{open: true}, nil
		}
	}
	result.fields = indirect(selected)
	return result, selected
}

// expansion returns the relations that *, t.* or (t).* select from.
func (r *resolver) expansion(s *scope, n *ast.Node) (from []relation, is bool) {
	ref := n.GetColumnRef()
	if steps := n.GetAIndirection().GetIndirection(); len(steps) > 0 && steps[len(steps)-1].GetAStar() != nil {
		if len(steps) == 1 {
			if rel, in := r.row(s, n.GetAIndirection().Arg.GetColumnRef()); in != nil {
				return []relation{rel}, true
			}
		}
		r.expr(s, n)
		return []relation{{open: true}}, true
	}
	if !isStar(ref) {
		return nil, false
	}
	if len(ref.Fields) == 1 {
		return s.visible(), true
	}
	rel, _ := r.row(s, ref)
	return []relation{rel}, true
}

// target resolves an element of the select list that is one column.
func (r *resolver) target(s *scope, target *ast.ResTarget) field {
	var f field
	ref := target.Val.GetColumnRef()
	if ref != nil {
		f = r.columnRef(s, ref)
	} else {
		r.expr(s, target.Val)
	}
	f.selectedAt = int(target.Location)
	f.name = target.Name
	if f.name == "" {
		f.name = sqltree.DerivedName(target.Val)
		r.unnamed = append(r.unnamed, unnamed{at: int(target.Location), name: f.name, plain: ref != nil})
	}
	f.value = &Value{Name: f.name, Expr: target.Val}
	return f
}

// indirect returns fields as they are seen from outside of their query.
func indirect(fields []field) []field {
	fields = slices.Clone(fields)
	for i := range fields {
		fields[i].direct = false
	}
	return fields
}

// bareName returns the name that an expression consists of, or "".
func bareName(n *ast.Node) string {
	if fields := n.GetColumnRef().GetFields(); len(fields) == 1 {
		return fields[0].GetString_().GetSval()
	}
	return ""
}

// output reads the column of the query's own result that an expression names.
func (r *resolver) output(n *ast.Node, outputs relation) (_ field, is bool) {
	name := bareName(n)
	found := named(name, outputs)
	if name == "" || found == nil {
		return field{}, false
	}
	at := int(n.GetColumnRef().Location)
	r.references = append(r.references, reference{at: at, parts: 1})
	r.useAll(relation{fields: found}, at)
	r.Values[n.GetColumnRef()] = valuesOf(found)
	return found[0], true
}

// sortKey resolves an element of ORDER BY or DISTINCT ON. There, a name means an output first.
func (r *resolver) sortKey(s *scope, n *ast.Node, result relation) {
	if n.GetAConst() != nil { // a position, which counts all columns
		r.useAll(result, 0)
	} else if _, is := r.output(n, result); !is {
		r.expr(s, n)
	}
}
