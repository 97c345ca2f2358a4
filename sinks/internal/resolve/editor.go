package resolve

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Editor changes the expressions of a query whose names are rewritten. Inner expressions must be changed
// first. Tokens keep the numbers that they have in the original.
type Editor struct{ w *rewriter }

// Span returns the first and the last token of an expression.
func (e Editor) Span(n *ast.Node) (first, last int) {
	first, last, found := sqltree.Extent(e.w.sql, e.w.tokens, n)
	if !found {
		e.w.problems = append(e.w.problems, problemf(sqltree.Offset(n), "this expression can't be translated for the target: write it in another way"))
	}
	return first, last
}

// Word returns a token of the original in lower case, or "" if there is none.
func (e Editor) Word(i int) string { return e.w.word(i) }

// Closing returns the token that closes a parenthesis.
func (e Editor) Closing(open int) int { return e.w.closing(open) }

// Text returns the present text of some tokens.
func (e Editor) Text(first, last int) string {
	var b strings.Builder
	for i := first; i <= last; i++ {
		text, replaced := e.w.replaced[i]
		if !replaced {
			text = e.w.text(i)
		}
		if i > first && text != "" && (e.w.tokens[i-1].End < e.w.tokens[i].Start || replaced && endsName(e.w.text(i-1))) {
			b.WriteByte(' ')
		}
		b.WriteString(text)
		if i < last {
			b.WriteString(e.w.appended[i])
		}
	}
	return b.String()
}

// Translated notes that the operator at an offset is no longer in the text.
func (e Editor) Translated(at int32) { e.w.translated = append(e.w.translated, e.w.index(int(at))) }

// Replace replaces some tokens.
func (e Editor) Replace(first, last int, text string) {
	if len(text) > sqltree.BytesMax {
		e.w.problems = append(e.w.problems, problemf(int(e.w.tokens[first].Start), "this expression is too long for the target: compute a part of it in a subquery"))
		text = "NULL"
	}
	for i := first; i < last; i++ {
		delete(e.w.appended, i)
	}
	e.w.replace(first, last, text)
}

// mysqlNameMax is the length beyond which MySQL numbers a column instead of naming it by its text.
const mysqlNameMax = 64

// applyEdits makes some edits. The target names a column without a name by its text, and that name stays.
func (w *rewriter) applyEdits(edits []func(Editor)) {
	s := w.tree
	for s.Larg != nil {
		s = s.Larg
	}
	names := map[int]string{}
	for _, u := range w.unnamed {
		if u.name == "?column?" && slices.ContainsFunc(s.TargetList, func(n *ast.Node) bool { return int(n.GetResTarget().Location) == u.at }) {
			names[u.at] = w.element(u.at)
		}
	}
	for _, edit := range edits {
		edit(Editor{w})
	}
	for at, name := range names {
		if name != w.element(at) && (w.dialect == sqldialect.SQLite || w.dialect == sqldialect.MySQL && len(name) <= mysqlNameMax) {
			w.appended[w.elementEnd(at)] += " AS " + w.dialect.Quote(name)
		}
	}
}

// element returns the present text of an element of a list, with its own white space.
func (w *rewriter) element(at int) string {
	var b strings.Builder
	for i, last := w.index(at), w.elementEnd(at); i <= last; i++ {
		b.WriteString(w.sql[at:w.tokens[i].Start])
		b.WriteString(Editor{w}.Text(i, i))
		at = int(w.tokens[i].End)
	}
	return b.String()
}
