package viewread

import (
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// pure has common functions whose result depends only on their arguments, in each database that has them.
// Any other may read a clock or a table.
var pure = strings.Fields(`count sum min max avg total bool_and bool_or every string_agg group_concat array_agg
	row_number rank dense_rank lag lead first_value last_value ntile
	coalesce nullif ifnull if iif greatest least abs sign round floor ceil ceiling mod power
	lower upper length char_length substr substring trim btrim ltrim rtrim replace concat concat_ws left right instr strpos position`)

// present matches what means the present time without being a call.
var present = regexp.MustCompile(`(?i)\b(current_(date|time|timestamp|user)|localtime|localtimestamp|utc_(date|time|timestamp))\b|'(now|today|tomorrow|yesterday)\b`)

// inputsOf returns the tables and views that a query reads. outside says on what else its rows may depend.
func inputsOf(d sqldialect.Dialect, query, schema string) (names []string, outside string) {
	tree, err := sqltree.Parse(d, query)
	if err != nil {
		return nil, "has SQL that Waltz can't follow"
	}
	in := inputs{schema: schema}
	in.query(tree, nil)
	if present.MatchString(query) {
		in.outside = "reads the present time"
	}
	return in.names, in.outside
}

type inputs struct {
	schema  string
	names   []string
	outside string
}

// query walks a query. with has the names of the WITH clauses around it.
func (in *inputs) query(q *sqltree.Select, with []string) {
	if q == nil {
		return
	}
	for _, named := range q.With {
		in.query(named.Query, with)
		with = append(slices.Clone(with), strings.ToLower(named.Name))
	}
	for _, operand := range q.Union {
		in.query(operand, with)
	}
	for _, output := range q.Columns {
		in.expressions(with, output.Expr)
	}
	for _, sort := range q.OrderBy {
		in.expressions(with, sort.Expr)
	}
	in.expressions(with, slices.Concat(q.DistinctOn, q.GroupBy, []*sqltree.Expr{q.Where, q.Having})...)
	in.from(q.From, with)
}

func (in *inputs) from(f *sqltree.From, with []string) {
	if f == nil {
		return
	}
	switch name := strings.ToLower(f.Table); {
	case name == "", f.Schema == "" && slices.Contains(with, name):
	case f.Schema != "" && f.Schema != in.schema:
		in.names = append(in.names, f.Schema+"."+name)
	default:
		in.names = append(in.names, name)
	}
	in.query(f.Query, with)
	in.expressions(with, append([]*sqltree.Expr{f.On}, f.Functions...)...)
	in.from(f.Left, with)
	in.from(f.Right, with)
}

func (in *inputs) expressions(with []string, all ...*sqltree.Expr) {
	for _, e := range all {
		if e == nil {
			continue
		}
		if e.Kind == sqltree.Function && !slices.Contains(pure, e.Name) {
			in.outside = "calls " + e.Name + ", which may read more than its arguments"
		}
		in.expressions(with, e.Args...)
		in.query(e.Query, with)
		if e.Call == nil {
			continue
		}
		in.expressions(with, append([]*sqltree.Expr{e.Call.Filter}, e.Call.Partition...)...)
		for _, sort := range e.Call.Order {
			in.expressions(with, sort.Expr)
		}
	}
}
