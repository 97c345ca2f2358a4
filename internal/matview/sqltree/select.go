package sqltree

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/ast"
	"github.com/sqlc-dev/oliphant/parser"
	"google.golang.org/protobuf/proto"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Limits of a query. The time to read an expression grows with the square of its depth.
const (
	BytesMax = 64 << 10
	depthMax = 200
)

// Parse reads one SELECT. The error is an [*Error].
func Parse(d sqldialect.Dialect, sql string) (query *Select, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case *Error:
			err = r
		default:
			panic(r)
		}
	}()
	if len(sql) > BytesMax {
		refuse(0, "the SELECT has more than %d bytes: divide it into several views", BytesMax)
	}
	if at := strings.IndexByte(sql, 0); at >= 0 {
		refuse(at, "the SELECT has a zero byte: remove it")
	}
	if !utf8.ValidString(sql) {
		refuse(0, "the SELECT is not in UTF-8: save the file in that encoding")
	}
	r := &reader{source: source{dialect: d, sql: sql, masked: mask(d, sql)}}
	tree, err := oliphant.Parse(r.masked)
	if err == nil {
		err = r.scan()
	}
	if e, is := errors.AsType[*parser.Error](err); is {
		runes := []rune(r.masked)
		refuse(len(string(runes[:min(max(e.Cursorpos-1, 0), len(runes))])), "%s%s", e.Message, grammar[d])
	}
	if err != nil {
		refuse(0, "%s", err)
	}
	if len(tree.Stmts) != 1 || tree.Stmts[0].Stmt.GetSelectStmt() == nil {
		refuse(0, "the SQL must be one SELECT")
	}
	r.checkDepth(tree)
	r.checkGrammar(tree)
	query = r.query(tree.Stmts[0].Stmt.GetSelectStmt())
	query.Lacks = r.lacks
	query.Doubts = r.doubts
	return query, nil
}

var grammar = [3]string{
	sqldialect.SQLite: ": a materialized view is read with PostgreSQL's grammar, so write standard SQL, such as IS NOT DISTINCT FROM for IS, LIKE for GLOB, or CROSS JOIN for JOIN without ON",
	sqldialect.MySQL:  ": a materialized view is read with PostgreSQL's grammar, so write standard SQL, such as CAST for CONVERT, or CROSS JOIN for JOIN without ON",
}

// reader turns the parser's tree into a [Select].
type reader struct {
	source
	windows   []*ast.Node     // the WINDOW clause of the current query
	pending   []string        // the queries of WITH that are being read, and those after them
	lacks     *Error          // see [Select.Lacks]
	doubts    []Error         // see [Select.Doubts]
	spellings map[string]bool // of the tokens that may define a name; nil until it is needed
}

func at(n proto.Message) int {
	first, _ := located(n)
	return int(first)
}

func (r *reader) query(s *ast.SelectStmt) *Select {
	q := &Select{At: max(0, at(s)), Limit: r.count(s.LimitCount, -1), Offset: r.count(s.LimitOffset, 0)}
	switch {
	case s.IntoClause != nil, len(s.LockingClause) > 0:
		refuse(q.At, "a view only reads: remove INTO or FOR UPDATE")
	case s.LimitOption == ast.LimitOption_LIMIT_OPTION_WITH_TIES:
		refuse(at(s.LimitCount), "WITH TIES can't be kept: write LIMIT, or a condition on rank() OVER (ORDER BY …)")
	case s.WithClause.GetRecursive():
		refuse(int(s.WithClause.Location), "recursion can't be kept: join the table with itself once for each level, or "+Unmaterialize)
	}
	pending := r.pending
	defer func() { r.pending = pending }()
	q.With = r.with(s.WithClause)
	outer := r.windows
	defer func() { r.windows = outer }()
	r.windows = s.WindowClause
	q.OrderBy = r.sorts(s.SortClause)
	switch {
	case s.Larg != nil:
		q.Op = setOperations[s.Op]
		q.Distinct = !s.All
		q.Union = []*Select{r.query(s.Larg), r.query(s.Rarg)}
		if r.leftToRight() {
			rotate(q)
		}
	case len(s.ValuesLists) > 0:
		for _, row := range s.ValuesLists {
			one := &Select{At: at(row), Limit: -1}
			for i, e := range r.exprs(row.GetList().Items) {
				out := Output{Expr: e}
				if r.dialect != sqldialect.MySQL { // MariaDB names the columns after the first values
					out.Name = fmt.Sprint("column", i+1)
				}
				one.Columns = append(one.Columns, out)
			}
			q.Union = append(q.Union, one)
		}
	default:
		r.clauses(q, s)
	}
	return q
}

var setOperations = map[ast.SetOperation]SetOperation{
	ast.SetOperation_SETOP_UNION:     Union,
	ast.SetOperation_SETOP_INTERSECT: Intersect,
	ast.SetOperation_SETOP_EXCEPT:    Except,
}

// leftToRight reports whether all set operations have the same precedence, and a comma has that of
// a join. That is so in SQLite, unless the SQL is obviously for another database.
func (r *reader) leftToRight() bool { return r.dialect == sqldialect.SQLite && r.lacks == nil }

// rotate turns a UNION (b INTERSECT c) into (a UNION b) INTERSECT c.
func rotate(q *Select) {
	right := q.Union[1]
	if right.Op != Intersect {
		return
	}
	left := &Select{At: q.At, Op: q.Op, Distinct: q.Distinct, Limit: -1}
	left.Union = []*Select{q.Union[0], right.Union[0]}
	rotate(left)
	q.Op = Intersect
	q.Distinct = right.Distinct
	q.Union = []*Select{left, right.Union[1]}
}

// with reads a WITH clause, which may be nil.
func (r *reader) with(clause *ast.WithClause) (all []Named) {
	names := xslices.Map(clause.GetCtes(), func(n *ast.Node) string { return r.name(n.GetCommonTableExpr().Ctename) })
	outer := slices.DeleteFunc(slices.Clone(r.pending), func(name string) bool { return slices.Contains(names, name) })
	for i, n := range clause.GetCtes() {
		with := n.GetCommonTableExpr()
		if with.Ctequery.GetSelectStmt() == nil {
			refuse(int(with.Location), "a view only reads: WITH must have a SELECT")
		}
		if slices.Contains(names[:i], names[i]) {
			refuse(int(with.Location), "WITH has two queries with the name %s: rename one", names[i])
		}
		r.pending = slices.Concat(outer, names[i:])
		all = append(all, Named{names[i], r.names(with.Aliascolnames), r.query(with.Ctequery.GetSelectStmt())})
	}
	r.pending = outer
	return all
}

func (r *reader) clauses(q *Select, s *ast.SelectStmt) {
	for _, n := range s.DistinctClause {
		if q.Distinct = n.GetNode() == nil; !q.Distinct {
			q.DistinctOn = append(q.DistinctOn, r.expr(n))
		}
	}
	for _, n := range s.TargetList {
		target := n.GetResTarget()
		q.Columns = append(q.Columns, Output{r.outputName(target), r.expr(target.Val)})
	}
	for _, n := range s.FromClause {
		if q.From == nil {
			q.From = r.from(n)
		} else {
			q.From = r.comma(q.From, n)
		}
	}
	q.Where = r.expr(s.WhereClause)
	r.groupBy(q, s)
	q.Having = r.expr(s.HavingClause)
}

// name returns a name in the form in which it is compared.
func (r *reader) name(name string) string {
	if r.dialect == sqldialect.PostgreSQL {
		return name
	}
	return strings.ToLower(name)
}

func (r *reader) names(nodes []*ast.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, r.name(n.GetString_().GetSval()))
	}
	return names
}

// count returns the number after LIMIT or OFFSET.
func (r *reader) count(n *ast.Node, none int64) int64 {
	c := n.GetAConst()
	if n == nil || c.GetIsnull() {
		return none
	}
	count, err := strconv.ParseInt(c.GetFval().GetFval(), 10, 64)
	if c.GetIval() != nil {
		count, err = int64(c.GetIval().Ival), nil
	}
	if err != nil || count < 0 {
		refuse(at(n), "LIMIT and OFFSET need a whole number, such as 10")
	}
	return count
}

func (r *reader) sorts(nodes []*ast.Node) (all []Sort) {
	for _, n := range nodes {
		by, direction := n.GetSortBy(), ""
		switch by.SortbyDir {
		case ast.SortByDir_SORTBY_DESC:
			direction = " DESC"
		case ast.SortByDir_SORTBY_USING:
			refuse(int(by.Location), "ORDER BY … USING can't be kept: write ASC or DESC")
		}
		switch by.SortbyNulls {
		case ast.SortByNulls_SORTBY_NULLS_FIRST:
			direction += " NULLS FIRST"
		case ast.SortByNulls_SORTBY_NULLS_LAST:
			direction += " NULLS LAST"
		}
		all = append(all, Sort{r.expr(by.Node), direction})
	}
	return all
}
