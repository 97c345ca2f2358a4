package resolve

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// from resolves an element of FROM. It returns the relations that it makes visible, and the last of them
// has all its columns. before are those that LATERAL may read.
func (r *resolver) from(n *ast.Node, before []relation, outer *scope) []relation {
	lateral := &scope{outer: outer, relations: before}
	switch node := n.GetNode().(type) {
	case *ast.Node_RangeVar:
		return []relation{r.rangeVar(node.RangeVar, outer)}
	case *ast.Node_JoinExpr:
		return r.join(node.JoinExpr, before, outer)
	case *ast.Node_RangeSubselect:
		sub := node.RangeSubselect
		if !sub.Lateral {
			lateral = outer
		}
		return []relation{r.aliased(r.selectStmt(sub.Subquery.GetSelectStmt(), lateral, nil), sub.Alias, 0)}
	case *ast.Node_RangeFunction:
		r.exprs(lateral, slices.Concat(node.RangeFunction.Functions, node.RangeFunction.Coldeflist))
		return []relation{r.aliased(functionResult(node.RangeFunction), node.RangeFunction.Alias, 0)}
	case *ast.Node_RangeTableSample:
		r.refuse(int(node.RangeTableSample.Location), "a sample of a mirror has other rows than one of the source: remove TABLESAMPLE")
		return r.from(node.RangeTableSample.Relation, before, outer)
	case *ast.Node_JsonTable:
		r.expr(lateral, n)
		result := relation{name: "json_table", fields: jsonColumns(node.JsonTable.Columns)}
		return []relation{r.aliased(result, node.JsonTable.Alias, 0)}
	default:
		r.expr(lateral, n)
		result := relation{name: "xmltable"}
		for _, column := range n.GetRangeTableFunc().GetColumns() {
			result.fields = append(result.fields, field{name: column.GetRangeTableFuncCol().GetColname()})
		}
		return []relation{r.aliased(result, n.GetRangeTableFunc().GetAlias(), 0)}
	}
}

// aliased returns a relation under an alias, which may be nil.
func (r *resolver) aliased(rel relation, alias *ast.Alias, at int) relation {
	rel.name = cmp.Or(alias.GetAliasname(), rel.name)
	return r.renamed(rel, names(alias.GetColnames()), at)
}

// renamed gives new names to the first columns of a relation that is not a table of the source.
func (r *resolver) renamed(rel relation, first []string, at int) relation {
	rel.fields = indirect(rel.fields)
	if len(first) > len(rel.fields) && !rel.open {
		r.refuse(at, "there are %d names for %d columns: remove some", len(first), len(rel.fields))
	}
	for i, name := range first {
		if i == len(rel.fields) {
			rel.fields = append(rel.fields, field{})
		}
		r.use(rel.fields[i], at) // or the later ones would move up
		rel.fields[i].name = name
	}
	for i, f := range rel.fields {
		rel.fields[i].value = &Value{Name: f.name, From: []*Value{f.value}}
	}
	return rel
}

// rangeVar resolves a name in FROM.
func (r *resolver) rangeVar(n *ast.RangeVar, s *scope) relation {
	at := int(n.Location)
	if n.Schemaname == "" {
		if rel, is := r.ownQuery(n.Relname, s, at); is {
			rel.name = n.Relname
			return r.aliased(rel, n.Alias, at)
		}
	}
	if n.Catalogname != "" {
		r.refuse(at, "a view reads only the database of source.postgres: write %s.%s without a database", n.Schemaname, n.Relname)
	}
	if !n.Inh {
		r.refuse(at, "a mirror has the rows of all partitions: remove ONLY")
	}
	t := &Table{
		At: at, Written: capture.TableName{Schema: n.Schemaname, Name: n.Relname}, Used: map[int]int{},
		alias: n.Alias.GetAliasname(), renames: names(n.Alias.GetColnames()),
	}
	r.Tables = append(r.Tables, t)
	rel := relation{name: cmp.Or(t.alias, n.Relname), table: t, open: true}
	if r.Catalog == nil {
		return rel
	}
	if r.find(t); t.Found == nil {
		r.noTable(t)
		return rel
	}
	if len(t.renames) > len(t.Found.Columns) {
		r.refuse(at, "there are %d names for %d columns: remove some", len(t.renames), len(t.Found.Columns))
	}
	rel.open = t.Found.Refusal != "" && len(t.Found.Columns) == 0
	for i := range t.columns {
		f := field{name: t.columnName(i), origin: origin{t, i}, direct: true}
		f.value = &Value{Name: f.name, Column: f.column()}
		rel.fields = append(rel.fields, f)
	}
	return rel
}

// ownQuery returns the columns of the query of WITH, or of the view, that a name means.
func (r *resolver) ownQuery(name string, s *scope, at int) (_ relation, is bool) {
	var similar []rival
	for ; s != nil; s = s.outer {
		for _, w := range s.with {
			if other := w.node.Ctename; other == name {
				r.rivals = append(r.rivals, similar...)
				return r.withResult(w), true
			} else if strings.EqualFold(other, name) {
				similar = append(similar, rival{at: at, name: name, other: other})
			}
		}
	}
	i := slices.IndexFunc(r.Views, func(v View) bool { return v.Name == name })
	if i < 0 {
		return relation{}, false
	}
	r.rivals = append(r.rivals, similar...)
	if r.Views[i].Broken {
		r.refuse(at, "it reads the view %s, which is broken", name)
	}
	view := r.Views[i].Result
	if view == nil || r.Views[i].Broken {
		return relation{open: true}, true
	}
	r.views = xslices.AppendNew(append(r.views, view), view.views...)
	rel := relation{open: view.outputs.open}
	for _, f := range view.outputs.fields {
		rel.fields = append(rel.fields, field{name: f.name, value: f.value})
	}
	return rel, true
}

// noTable reports a table that the catalog lacks.
func (r *resolver) noTable(t *Table) {
	name := t.Written
	if r.Bound {
		r.refuse(t.At, "the source no longer has the table %q", name.String())
		return
	}
	if now := Renamed(r.Catalog, name); now != nil {
		r.refuse(t.At, "the source has no table %s; it %s", name, tableAdvice(name, now.TableName))
		return
	}
	if name.Schema == "" && slices.Contains(r.Later, name.Name) {
		r.refuse(t.At, "the source has no table %q, and a view reads only the views before it: move %s up", name.Name, name.Name)
		return
	}
	known := xslices.Map(r.Views, func(v View) string { return v.Name })
	hint := ""
	for _, other := range r.Catalog.Tables {
		known = append(known, other.Name)
		if other.Name == name.Name {
			hint = cmp.Or(hint, ": write "+other.TableName.String())
		}
	}
	hint = cmp.Or(hint, suggestion(name.Name, known))
	if hint == "" {
		hint = ": " + cmp.Or(r.Missing, "check its spelling and its schema. A name with capitals needs double quotes")
	}
	r.refuse(t.At, "the source has no table %q%s", name.String(), hint)
}

// separate notes the tables in one FROM that only their schemas tell apart.
func (r *resolver) separate(relations []relation) {
	seen := map[string]relation{}
	for _, rel := range relations {
		other, twice := seen[rel.name]
		seen[rel.name] = rel
		if !twice || rel.name == "" {
			continue
		}
		a, b := other.table, rel.table
		if a == nil || b == nil {
			continue // the database refuses that
		}
		if a.alias != "" || b.alias != "" || a.Found != nil && a.Found == b.Found {
			r.refuse(b.At, "FROM has the name %q twice: give one of them another alias", rel.name)
		}
		a.ambiguous = true
		b.ambiguous = true
	}
}
