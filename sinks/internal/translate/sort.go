package translate

import (
	"fmt"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// sort translates an ORDER BY. Only that of a query has outputs. Unless it matters, it changes no row of the view.
func (t *translator) sort(terms []*ast.Node, outputs []*resolve.Value, matters bool) {
	onlyColumns := outputs != nil && t.current.Larg != nil // a set operation can't be sorted by an expression
	for i, n := range terms {
		by := n.GetSortBy()
		v, output := t.term(by.Node, outputs)
		numbered := oneOf(v.kind, enum, interval) && !onlyColumns
		switch byLanguage := oneOf(v.kind, text, char) && t.sortsByLanguage(v); {
		case numbered:
		case byLanguage && (i > 0 || !matters): // it only decides ties, or the order of the result
			t.warn(n, `%s sorts strings by their bytes, and the source does not: write x COLLATE "C" for the same order in both`, t.dialect)
		case matters, unordered(v):
			t.compare(n, orders, v)
		}
		t.Edits = append(t.Edits, func(e resolve.Editor) {
			key := t.sortKey(e, by, output)
			if numbered {
				if output != nil {
					v = t.output(n, output)
				}
				key = t.rank(v, key)
				replace(e, by.Node, key)
			}
			t.placeNulls(e, by, key, v.null)
		})
	}
}

// sortKey returns a term of ORDER BY as an expression.
func (t *translator) sortKey(e resolve.Editor, by *ast.SortBy, output *resolve.Value) string {
	switch {
	case output != nil && output.Expr != nil:
		return "(" + e.Text(e.Span(output.Expr)) + ")"
	case output != nil && by.Node.GetAConst() != nil:
		return t.dialect.Quote(output.Name)
	}
	return "(" + e.Text(e.Span(by.Node)) + ")"
}

// rank returns a number that sorts as an enum or an interval does.
func (t *translator) rank(v value, sql string) string {
	if v.kind == interval {
		return t.withFields(length, t.fieldsOf(v, sql))
	}
	var cases strings.Builder
	for i, label := range v.declared.Labels {
		fmt.Fprintf(&cases, " WHEN %s THEN %d", t.dialect.QuoteText(label), i)
	}
	return "(CASE " + sql + cases.String() + " END)"
}

// placeNulls makes null the highest value of a term, unless that says otherwise. In the targets, it is the lowest.
func (t *translator) placeNulls(e resolve.Editor, by *ast.SortBy, key string, hasNulls bool) {
	descending := by.SortbyDir == ast.SortByDir_SORTBY_DESC
	explicit := by.SortbyNulls != ast.SortByNulls_SORTBY_NULLS_DEFAULT
	first, last := e.Span(by.Node)
	for e.Word(first-1) == "(" && e.Word(last+1) == ")" {
		first--
		last++
	}
	if by.SortbyDir != ast.SortByDir_SORTBY_DEFAULT {
		last++
	}
	nulls, direction := " NULLS LAST", ""
	if descending {
		nulls, direction = " NULLS FIRST", " DESC"
	}
	if !t.mysql() {
		if hasNulls && !explicit {
			e.Replace(first, last, e.Text(first, last)+nulls)
		}
		return
	}
	if explicit {
		e.Replace(last+1, last+2, "")
		hasNulls = hasNulls && descending == (by.SortbyNulls == ast.SortByNulls_SORTBY_NULLS_FIRST)
	}
	if hasNulls {
		e.Replace(first, last, key+" IS NULL"+direction+", "+e.Text(first, last))
	}
}
