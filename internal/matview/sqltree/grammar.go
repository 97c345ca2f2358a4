package sqltree

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// lack notes syntax that the database does not have, unless something else was noted before.
func (r *reader) lack(at int, format string, args ...any) {
	if r.lacks == nil {
		r.lacks = &Error{max(at, 0), fmt.Sprintf(format, args...)}
	}
}

// lacksIf notes a construct that the database does not have, if it is used.
func (r *reader) lacksIf(used bool, n proto.Message, construct, remedy string) {
	if used {
		r.lack(at(n), "%s no %s: %s", [3]string{sqldialect.SQLite: "SQLite has", sqldialect.MySQL: "MySQL and MariaDB have"}[r.dialect], construct, remedy)
	}
}

// doubt notes syntax that only some servers have.
func (r *reader) doubt(at int, format string, args ...any) {
	r.doubts = append(r.doubts, Error{max(at, 0), fmt.Sprintf(format, args...)})
}

// checkGrammar looks for syntax that the parser accepts and the database does not.
//
// An address does not say whether a server is MySQL or MariaDB. So a few things pass that only one
// of them has, and are refused when the sink starts.
func (r *reader) checkGrammar(tree proto.Message) {
	if r.dialect == sqldialect.PostgreSQL {
		return
	}
	walk(tree.ProtoReflect(), func(m protoreflect.Message) bool {
		r.checkStandard(m.Interface())
		if r.dialect == sqldialect.MySQL {
			r.checkMySQL(m.Interface())
		} else {
			r.checkSQLite(m.Interface())
		}
		r.checkBuiltin(m.Interface())
		return r.lacks == nil
	})
	if r.dialect == sqldialect.SQLite {
		r.checkOperands()
	}
}

// checkStandard looks for what only PostgreSQL has.
func (r *reader) checkStandard(m proto.Message) {
	switch n := m.(type) {
	case *ast.SelectStmt:
		for _, on := range n.DistinctClause {
			r.lacksIf(on.GetNode() != nil, on, "DISTINCT ON", "number the rows with row_number() in a subquery, and take the first")
		}
		for _, element := range n.GroupClause {
			r.lacksIf(element.GetRowExpr() != nil, element, "rows in GROUP BY", "remove the parentheses")
			r.lacksIf(n.GroupDistinct, element, "GROUP BY DISTINCT", "remove DISTINCT")
		}
		r.lacksIf(n.LimitCount.GetAConst().GetIsnull(), n.LimitCount, "LIMIT without a number", "write one, or remove LIMIT")
	case *ast.GroupingSet:
		remedy := [3]string{sqldialect.SQLite: "write a SELECT for each set, with UNION ALL", sqldialect.MySQL: "write GROUP BY … WITH ROLLUP, or a SELECT for each set with UNION ALL"}
		r.lacksIf(true, n, "grouping sets in this form", remedy[r.dialect])
	case *ast.RangeVar:
		r.lacksIf(!n.Inh, n, "ONLY", "remove it")
		r.lacksIf(len(n.Alias.GetColnames()) > 0, n, "names of columns after a table", "rename them with AS in a subquery")
	case *ast.TypeCast:
		r.lacksIf(n.Location > 0 && r.word(r.index(n.Location)) == "::", n, "casts with two colons", "write CAST(… AS …)")
	case *ast.A_ArrayExpr, *ast.A_Indirection:
		r.lacksIf(true, n, "arrays", "use a list with IN, or JSON")
	case *ast.A_Expr:
		r.lacksIf(n.Kind == ast.A_Expr_Kind_AEXPR_ILIKE, n, "ILIKE", "write lower(…) LIKE")
		r.lacksIf(n.Kind == ast.A_Expr_Kind_AEXPR_SIMILAR, n, "SIMILAR TO", "write LIKE")
		r.lacksIf(n.Kind == ast.A_Expr_Kind_AEXPR_BETWEEN_SYM || n.Kind == ast.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM, n, "SYMMETRIC", "write the lower bound first")
	}
}

// tightCalls are the functions whose parenthesis must follow their name without a space in MySQL.
var tightCalls = strings.Fields(`adddate bit_and bit_or bit_xor cast count curdate curtime date_add date_sub extract
	group_concat max min now position std stddev stddev_pop stddev_samp subdate substr substring sum trim variance var_pop
	var_samp`)

func (r *reader) checkMySQL(m proto.Message) {
	switch n := m.(type) {
	case *ast.SelectStmt:
		if r.withRollup(n) && len(n.SortClause) > 0 {
			r.lack(at(n.SortClause[0]), "MariaDB has no ORDER BY after WITH ROLLUP: put the SELECT into a subquery, and sort that")
		}
		for i, target := range n.TargetList {
			fields := target.GetResTarget().Val.GetColumnRef().GetFields()
			star := len(fields) == 1 && fields[0].GetAStar() != nil
			r.lacksIf(star && i > 0, target, "* after other columns", "put it first, or write its table before it")
		}
		if n.LimitOffset != nil && n.LimitCount == nil {
			next := r.word(r.index(int32(at(n.LimitOffset))) + 1)
			r.lacksIf(next != "rows" && next != "row", n.LimitOffset, "OFFSET without LIMIT", "add a LIMIT")
		}
	case *ast.GroupingFunc:
		r.lack(at(n), "MariaDB has no grouping(): group by values that are never null, and write IS NULL")
	case *ast.JoinExpr:
		r.lacksIf(n.Jointype == ast.JoinType_JOIN_FULL, n.Rarg, "FULL JOIN", "write a LEFT JOIN, and add the other side's rows with UNION ALL and NOT EXISTS")
		r.lacksIf(n.Alias != nil, n, "name for a join", "write a subquery")
	case *ast.RangeSubselect:
		r.lacksIf(n.Alias == nil, n, "subquery in FROM without a name", "write AS and a name behind it")
		if len(n.Alias.GetColnames()) > 0 {
			r.doubt(at(n), "MariaDB 10.11 has no names of columns after a subquery, so the start would fail there: write them with AS inside")
		}
		if n.Lateral {
			r.lack(at(n), "MariaDB has no LATERAL: write subqueries in the select list, or join one with GROUP BY or row_number()")
		}
	case *ast.ColumnRef:
		if len(n.Fields) == 2 {
			r.checkQualifier(n.Location)
		}
	case *ast.CommonTableExpr:
		r.lacksIf(n.Ctematerialized != ast.CTEMaterialize_CTEMaterializeDefault, n, "MATERIALIZED", "remove it")
	case *ast.SortBy:
		r.lacksIf(n.SortbyNulls != ast.SortByNulls_SORTBY_NULLS_DEFAULT, n, "NULLS FIRST or NULLS LAST", "null is the lowest value there; to change that, sort by … IS NULL first")
	case *ast.A_Expr:
		r.lacksIf(n.Kind == ast.A_Expr_Kind_AEXPR_DISTINCT || n.Kind == ast.A_Expr_Kind_AEXPR_NOT_DISTINCT, n, "IS DISTINCT FROM", "write <=>")
	case *ast.FuncCall:
		r.lacksIf(n.AggFilter != nil, n.AggFilter, "FILTER", "put CASE WHEN … THEN … END into the aggregate")
		r.checkTight(n.Location)
	case *ast.TypeCast:
		if n.Location > 0 && r.word(r.index(n.Location)) == "cast" {
			name := r.word(r.index(n.TypeName.Location))
			unknown := slices.Contains([]string{"bigint", "bool", "boolean", "numeric", "smallint", "text", "timestamp"}, name)
			r.lacksIf(unknown, n.TypeName, "cast to "+name, "write signed, decimal, char or datetime")
			r.checkTight(n.Location)
		}
	}
}

// checkQualifier looks for a table before a column that the query spells only with other capitals.
func (r *reader) checkQualifier(at int32) {
	spelling := func(i int) string { return strings.Trim(r.sql[r.tokens[i].Start:r.tokens[i].End], "`") }
	if r.spellings == nil {
		r.spellings = map[string]bool{}
		for i := range r.tokens {
			if r.word(i+1) != "." {
				r.spellings[spelling(i)] = true
			}
		}
	}
	name := spelling(r.index(at))
	if !r.spellings[name] {
		r.spellings[name] = true // one warning is enough
		r.doubt(int(at), "FROM does not spell %s like this, and on Linux, MySQL and MariaDB tell capitals apart there: use the same spelling", name)
	}
}

// checkTight looks for a space between the name of a function and its parenthesis.
func (r *reader) checkTight(at int32) {
	i := r.index(at)
	if slices.Contains(tightCalls, r.word(i)) && r.word(i+1) == "(" && r.tokens[i].End < r.tokens[i+1].Start {
		r.lack(int(at), "MySQL and MariaDB don't know %s with a space before its parenthesis: remove the space", r.word(i))
	}
}

func (r *reader) checkSQLite(m proto.Message) {
	switch n := m.(type) {
	case *ast.SelectStmt:
		r.lacksIf(n.All && n.Op != ast.SetOperation_SETOP_UNION, n.Rarg, "INTERSECT ALL or EXCEPT ALL", "remove ALL, and number equal rows with row_number() on both sides")
		r.lacksIf(n.LimitOffset != nil && n.LimitCount == nil, n.LimitOffset, "OFFSET without LIMIT", "add a LIMIT")
		r.lacksIf(n.LimitCount != nil && slices.Contains([]string{"first", "next"}, r.word(r.index(int32(at(n.LimitCount)))-1)), n.LimitCount, "FETCH", "write LIMIT")
	case *ast.GroupingFunc:
		r.lacksIf(true, n, "grouping()", "write a constant in each SELECT of a UNION ALL")
	case *ast.JoinExpr:
		r.checkNestedJoin(n)
	case *ast.RangeSubselect:
		r.lacksIf(len(n.Alias.GetColnames()) > 0, n, "names of columns after a subquery", "write them with AS inside, or after the name of a query of WITH")
		r.lacksIf(n.Lateral, n, "LATERAL", "write subqueries in the select list, or join one with GROUP BY or row_number()")
	case *ast.SubLink:
		r.lacksIf(len(n.OperName) > 0, n, "ANY or ALL", "write IN or EXISTS")
	case *ast.TypeCast:
		r.lacksIf(n.Location < 0, n, "type before a string", "write only the string, or use a function such as date")
	case *ast.FuncCall:
		keywords := n.Funcformat == ast.CoercionForm_COERCE_SQL_SYNTAX && r.function(n) != "btrim"
		r.lacksIf(keywords, n, "keywords between arguments", "use strftime, substr, instr, ltrim or rtrim, with commas")
	}
}

// checkNestedJoin looks for a join between JOIN and ON without parentheses. SQLite gives that ON to
// the inner join, which is the same only for inner joins without another condition.
func (r *reader) checkNestedJoin(outer *ast.JoinExpr) {
	inner := outer.Rarg.GetJoinExpr()
	if inner == nil || outer.Jointype == ast.JoinType_JOIN_INNER && inner.Quals == nil && inner.UsingClause == nil && !inner.IsNatural {
		return
	}
	bare := r.depthOfLast("join", outer.Rarg) == r.depthOfLast("join", inner.Rarg)
	r.lacksIf(bare, inner, "join between JOIN and ON without parentheses", "put it into parentheses, or write each ON after its own table")
}

// checkOperands looks for an operand of a set operation in parentheses, which the tree does not
// show.
func (r *reader) checkOperands() {
	for i, t := range r.tokens {
		if t.Token != ast.Token_UNION && t.Token != ast.Token_INTERSECT && t.Token != ast.Token_EXCEPT {
			continue
		}
		open := i + 1
		if r.word(open) == "all" {
			open++
		}
		if r.word(open) != "(" && r.word(i-1) == ")" {
			open = r.opening(i - 1)
			if !slices.Contains([]string{"", "(", ")"}, r.word(open-1)) {
				continue
			}
		}
		if r.word(open) == "(" {
			r.lack(int(r.tokens[open].Start), "SQLite has no parentheses around an operand of %s: remove them, or write SELECT * FROM before them", strings.ToUpper(r.word(i)))
		}
	}
}
