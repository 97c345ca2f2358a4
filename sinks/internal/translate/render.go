package translate

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// essence removes what makes no difference between a call and its translation.
var essence = strings.NewReplacer(" ", "", "(", "", ")", "", "as int)", "asinteger", "as bigint)", "asinteger",
	"as double precision)", "asreal", "as float)", "asreal", "pow(", "power")

// render replaces a call by the template of its rule.
func (t *translator) render(e resolve.Editor, n *ast.Node, r rule, args []value, result value) {
	template := t.template(r)
	if t.mysql() && result.kind != interval && r.traits.has(aggregate) && n.GetFuncCall().GetAggFilter() != nil {
		moveFilter(e, n)
	}
	if template == same {
		protect(e, n, r, args)
		return
	}
	first, last := e.Span(n)
	switch {
	case r.traits.has(calculates):
		*result.fields = t.calculate(e, n, r, args)
		e.Replace(first, last, t.printed(*result.fields))
	case result.kind == interval && r.traits.has(aggregate):
		e.Replace(first, last, t.extreme(e, n, r.name, args[0]))
	case r.traits.has(window): // MariaDB's lag has no default
		at := func(x string) string { return aggregated(e, n, r.name, x+", "+args[1].text) }
		e.Replace(first, last, "CASE WHEN "+at("1")+" IS NULL THEN "+operand(e, args[2])+" ELSE "+at(operand(e, args[0]))+" END")
	case r.name == "string_agg":
		groupConcat(e, n)
	case !strings.ContainsAny(template, "$("):
		if e.Word(first) != template {
			e.Replace(first, opening(e, first, last)-1, template)
		}
	default:
		if sql := t.expand(e, n, r, args, result.scale); essence.Replace(strings.ToLower(sql)) != essence.Replace(strings.ToLower(e.Text(first, last))) {
			e.Replace(first, last, sql)
		}
	}
	e.Translated(max(n.GetAExpr().GetLocation(), n.GetTypeCast().GetLocation()))
}

// expand returns the template of a rule with the values of its variables.
func (t *translator) expand(e resolve.Editor, n *ast.Node, r rule, args []value, scale int) string {
	template := t.template(r)
	if r.name == "to_char" {
		template, _ = timeFormat(args[1].text, t.mysql())
	}
	operands := make([]string, len(args))
	for i, arg := range args {
		if arg.node != nil && r.param(i)[0] != '\'' { // the digits of a cast and a unit are no expressions
			operands[i] = operand(e, arg)
		}
	}
	pairs := []string{"$*", strings.Join(operands, ", "), "$f", r.name, "$p", strconv.Itoa(min(modifier(n.GetTypeCast(), 0), 65)), "$s", strconv.Itoa(scale)}
	var f fields
	for i, sql := range operands {
		pairs = append(pairs, "$"+strconv.Itoa(i+1), sql)
		if r.param(i) == interval {
			f = t.fieldsOf(args[i], sql)
		}
	}
	if strings.Contains(template, "$g") {
		var foldMax rune
		if r.traits.has(folds) {
			foldMax = unicode.MaxASCII
			if t.foldsLess(args[0]) {
				foldMax = unicode.MaxRune
			}
		}
		pairs = append(pairs, "$g", t.dialect.QuoteText(glob(args[1].text, foldMax)))
	}
	return t.withFields(template, f, pairs...)
}

// operand returns the present text of an argument.
func operand(e resolve.Editor, v value) string {
	return "(" + e.Text(e.Span(v.node)) + ")"
}

func replace(e resolve.Editor, n *ast.Node, sql string) {
	first, last := e.Span(n)
	e.Replace(first, last, sql)
}

// opening returns the parenthesis after the name of a function.
func opening(e resolve.Editor, first, last int) int {
	for first < last && e.Word(first) != "(" {
		first++
	}
	return first
}

func wrap(e resolve.Editor, n *ast.Node, format string) {
	replace(e, n, fmt.Sprintf(format, e.Text(e.Span(n))))
}

// protect puts operands into parentheses where the target's operators have another precedence.
func protect(e resolve.Editor, n *ast.Node, r rule, args []value) {
	if n.GetAExpr() == nil || r.name == "implicit" {
		return
	}
	for _, arg := range args {
		inner := arg.node.GetAExpr()
		compound := inner != nil || arg.node.GetSubLink().GetTestexpr() != nil || arg.node.GetBoolExpr() != nil
		if compound && (arg.kind == boolean || r.name == "||" && nameOf(inner.GetName()) != "||") {
			if first, last := e.Span(arg.node); e.Word(first-1) != "(" || e.Word(last+1) != ")" {
				wrap(e, arg.node, "(%s)")
			}
		}
	}
}

// moveFilter turns the FILTER of an aggregate into a CASE around its argument.
func moveFilter(e resolve.Editor, n *ast.Node) {
	call := n.GetFuncCall()
	first, last := e.Span(n)
	end := e.Closing(opening(e, first, last))
	arg := "1"
	from, to := end-1, end-1 // the * of count
	if len(call.Args) > 0 {
		from, to = e.Span(call.Args[0])
		arg = e.Text(from, to)
	}
	e.Replace(from, to, "CASE WHEN "+e.Text(e.Span(call.AggFilter))+" THEN "+arg+" END")
	e.Replace(end+1, e.Closing(end+2), "")
}

// aggregated returns the aggregate n with another function and argument.
func aggregated(e resolve.Editor, n *ast.Node, name, arg string) string {
	first, last := e.Span(n)
	end := e.Closing(opening(e, first, last))
	if filter := n.GetFuncCall().AggFilter; filter != nil {
		arg = "CASE WHEN " + e.Text(e.Span(filter)) + " THEN " + arg + " END"
		end = e.Closing(end + 2)
	}
	return name + "(" + arg + ") " + e.Text(end+1, last)
}

// groupConcat turns string_agg into MySQL's function.
func groupConcat(e resolve.Editor, n *ast.Node) {
	first, last := e.Span(n)
	open := opening(e, first, last)
	end := e.Closing(open)
	at, _ := e.Span(n.GetFuncCall().Args[1])
	e.Replace(first, end, "group_concat"+e.Text(open, at-2)+" "+e.Text(at+1, end-1)+" SEPARATOR "+e.Text(at, at)+")")
}
