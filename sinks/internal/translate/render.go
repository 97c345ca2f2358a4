package translate

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

var (
	variable = regexp.MustCompile(`\$.`)
	likePart = regexp.MustCompile(`(?s)\\?.`)
	// essence removes what makes no difference between a call and its translation.
	essence = strings.NewReplacer(" ", "", "(", "", ")", "", "as int)", "asinteger", "as bigint)", "asinteger",
		"as double precision)", "asreal", "as float)", "asreal", "pow(", "power")
)

// render replaces a call by the template of its rule.
func (t *translator) render(e resolve.Editor, n *ast.Node, r rule, args []value, scale int) {
	template := t.template(r)
	if t.mysql() && r.traits.has(aggregate) && n.GetFuncCall().GetAggFilter() != nil {
		moveFilter(e, n)
	}
	if template == same {
		protect(e, n, r, args)
		return
	}
	first, last := e.Span(n)
	if !strings.ContainsAny(template, "$(") {
		if e.Word(first) != template {
			e.Replace(first, opening(e, first, last)-1, template)
		}
		return
	}
	operand := func(v value) string { return "(" + e.Text(e.Span(v.node)) + ")" }
	sql := variable.ReplaceAllStringFunc(template, func(name string) string {
		switch name {
		case "$0":
			return e.Text(first, last)
		case "$*":
			return xslices.Join(args, ", ", operand)
		case "$f":
			return r.name
		case "$p":
			return strconv.Itoa(min(modifier(n.GetTypeCast(), 0), 65))
		case "$s":
			return strconv.Itoa(scale)
		case "$g":
			return t.dialect.QuoteText(likePart.ReplaceAllStringFunc(args[1].text, globPart))
		}
		return operand(args[name[1]-'1'])
	})
	if essence.Replace(strings.ToLower(sql)) != essence.Replace(strings.ToLower(e.Text(first, last))) {
		e.Replace(first, last, "("+sql+")")
	}
	e.Translated(max(n.GetAExpr().GetLocation(), n.GetTypeCast().GetLocation()))
}

func globPart(part string) string {
	switch last := part[len(part)-1:]; {
	case part == "%":
		return "*"
	case part == "_":
		return "?"
	case oneOf(last, "*", "?", "["):
		return "[" + last + "]"
	}
	return strings.TrimPrefix(part, `\`)
}

// opening returns the parenthesis after the name of a function.
func opening(e resolve.Editor, first, last int) int {
	for first < last && e.Word(first) != "(" {
		first++
	}
	return first
}

func wrap(e resolve.Editor, n *ast.Node, format string) {
	first, last := e.Span(n)
	e.Replace(first, last, fmt.Sprintf(format, e.Text(first, last)))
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
