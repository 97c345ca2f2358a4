package sqltree

import (
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

var joins = map[ast.JoinType]Join{
	ast.JoinType_JOIN_INNER: Inner,
	ast.JoinType_JOIN_LEFT:  Left,
	ast.JoinType_JOIN_RIGHT: Right,
	ast.JoinType_JOIN_FULL:  Full,
}

// from reads an element of FROM.
func (r *reader) from(n *ast.Node) *From {
	f := &From{At: at(n)}
	var alias *ast.Alias
	switch table, sub, function, join := n.GetRangeVar(), n.GetRangeSubselect(), n.GetRangeFunction(), n.GetJoinExpr(); {
	case table != nil:
		r.table(f, table)
		alias = table.Alias
	case sub != nil:
		f.Query, alias = r.query(sub.Subquery.GetSelectStmt()), sub.Alias
		f.Lateral = sub.Lateral
	case function != nil:
		r.functions(f, function)
		return f
	case n.GetJsonTable() != nil && r.dialect == sqldialect.MySQL:
		r.jsonTable(f, n.GetJsonTable())
		return f
	case join != nil && join.JoinUsingAlias == nil:
		f.Join = joins[join.Jointype]
		f.Left, f.Right, f.On = r.from(join.Larg), r.from(join.Rarg), r.expr(join.Quals)
		f.At, f.Using, f.Natural, alias = f.Right.At, r.names(join.UsingClause), join.IsNatural, join.Alias
	default:
		refuse(f.At, "this can't be kept in FROM: write a table, a view, a subquery or VALUES")
	}
	f.Alias, f.Columns = r.name(alias.GetAliasname()), r.names(alias.GetColnames())
	return f
}

// table reads the name of a table.
func (r *reader) table(f *From, n *ast.RangeVar) {
	f.Schema = r.name(n.Schemaname)
	f.Table = r.name(n.Relname)
	if n.Catalogname != "" {
		refuse(f.At, "a materialized view reads only "+OwnTables+": write %s without a database", f.Table)
	}
	if r.leftToRight() && f.Schema == "" && slices.Contains(r.pending, f.Table) {
		r.lack(f.At, "SQLite takes %s for the query of WITH that is not complete yet: rename that query, or move it up", f.Table)
	}
}

// functions reads the functions of an element of FROM, and their columns.
func (r *reader) functions(f *From, n *ast.RangeFunction) {
	f.Alias = r.name(n.Alias.GetAliasname())
	f.Columns = r.names(n.Alias.GetColnames())
	f.Ordinality = n.Ordinality
	for _, function := range n.Functions {
		parts := function.GetList().Items
		if len(parts) > 1 && len(parts[1].GetList().GetItems()) > 0 {
			refuse(at(parts[1]), "ROWS FROM can't be kept with a list of columns inside: write the list after the alias")
		}
		f.Functions = append(f.Functions, r.expr(parts[0]))
	}
	f.Table = f.Functions[0].Name
	for _, column := range n.Coldeflist {
		definition := column.GetColumnDef()
		if definition.CollClause != nil {
			refuse(at(column), "COLLATE can't be kept in a list of columns: remove it")
		}
		f.Columns = append(f.Columns, r.name(definition.Colname))
		f.Types = append(f.Types, r.element(r.index(definition.TypeName.Location)))
	}
}

// comma joins an element of FROM to those before it.
//
// A comma binds more loosely than JOIN, so the element is the right side. But the elements before
// it are joined to its first table where the database reads from left to right, and where that
// gives the same rows and lets LATERAL read them.
func (r *reader) comma(before *From, n *ast.Node) *From {
	root := r.from(n)
	first := &root
	switch {
	case r.leftToRight():
		depth := r.depthOfLast(",", n)
		for join := n.GetJoinExpr(); join != nil && r.depthOfLast("join", join.Rarg) == depth; join = join.Larg.GetJoinExpr() {
			first = &(*first).Left
		}
	default:
		for at := &root; ; at = &(*at).Left {
			f := *at
			if f.Join != 0 && (f.Join == Right || f.Join == Full || f.Natural || f.Using != nil || f.Alias != "") {
				break
			}
			if f.readsOthers() {
				first = at
			}
			if f.Join == 0 {
				break
			}
			if f.Right.readsOthers() {
				first = &f.Left
			}
		}
	}
	*first = &From{At: (*first).At, Join: Inner, Left: before, Right: *first}
	return root
}

// readsOthers reports whether a source may read those before it.
func (f *From) readsOthers() bool { return f.Lateral || slices.ContainsFunc(f.Functions, hasColumn) }

func hasColumn(e *Expr) bool { return e.Kind == Column || slices.ContainsFunc(e.Args, hasColumn) }

// depthOfLast returns in how many parentheses a word stands, where it last occurs before a node.
func (r *reader) depthOfLast(word string, n *ast.Node) (depth int) {
	i := r.index(int32(at(n)))
	for i > 0 && r.word(i) != word {
		i--
	}
	for ; i >= 0; i-- {
		depth += nesting[r.word(i)]
	}
	return depth
}
