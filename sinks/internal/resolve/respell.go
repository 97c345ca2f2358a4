package resolve

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// This file has what only SQLite and MySQL need.

// respell writes names and strings for a database that has other quotes, or does not turn names into lower case.
func (w *rewriter) respell() {
	using := false
	for i, t := range w.tokens {
		text, name := w.text(i), w.name(i)
		isName := t.Token == ast.Token_IDENT || t.KeywordKind != ast.KeywordKind_NO_KEYWORD
		using = using && text != ")" || text == "(" && w.word(i-1) == "using"
		switch {
		case t.Token == ast.Token_SCONST:
			w.respellString(i)
		case !isName:
		case using, text[0] == '"':
			w.replaced[i] = w.dialect.Quote(name)
		case text == name, t.KeywordKind == ast.KeywordKind_RESERVED_KEYWORD:
		case t.Token == ast.Token_IDENT, w.word(i-1) == "as", text != strings.ToUpper(text): // and not a keyword, as BY is
			w.replaced[i] = name
		}
	}
}

// respellString writes a string in the only form that all databases have, with the target's escapes.
func (w *rewriter) respellString(i int) {
	tree, err := oliphant.Parse("SELECT " + w.text(i))
	if err != nil { // the target will refuse it, too
		return
	}
	value := tree.Stmts[0].Stmt.GetSelectStmt().TargetList[0].GetResTarget().Val.GetAConst().GetSval().GetSval()
	if text := w.dialect.QuoteText(value); text != w.text(i) {
		w.replaced[i] = text
	}
}

// mysqlOperators are those that mean something else in MySQL, each with what to write instead.
var mysqlOperators = map[string]string{"||": "concat(a, b)", "^": "power(a, b)", "&&": "a condition on each value"}

// sqliteOperators are those of SQLite that have no token of their own in PostgreSQL's grammar.
var sqliteOperators = strings.Fields("|| -> ->> == & | << >> ~")

// checkOperators refuses the operators that are not translated, and that the target lacks or takes for others.
func (w *rewriter) checkOperators() {
	for i, t := range w.tokens {
		text := w.text(i)
		if t.Token != ast.Token_Op && text != "^" && text != "::" || slices.Contains(w.translated, i) {
			continue
		}
		instead := mysqlOperators[text]
		if strings.Contains(text, "#") { // it begins a comment there
			instead = "a function"
		}
		switch {
		case w.dialect == sqldialect.MySQL && instead != "":
			w.problems = append(w.problems, problemf(int(t.Start),
				"%s means something else in MySQL and MariaDB: write %s, or use PostgreSQL as the target", text, instead))
		case w.dialect == sqldialect.SQLite && !slices.Contains(sqliteOperators, text):
			w.problems = append(w.problems, problemf(int(t.Start),
				"SQLite has no operator %s: write a function or CAST, or use PostgreSQL as the target", text))
		}
	}
}

func (w *rewriter) checkStars() {
	for _, at := range w.reorderedStars {
		w.problems = append(w.problems, problemf(at,
			"the target has the columns of this join with USING or NATURAL in another order than PostgreSQL: list them instead of *"))
	}
}

func (w *rewriter) checkRivals() {
	for _, r := range w.rivals {
		if t := r.origin.table; t == nil || slices.Contains(w.mirrors[t.Found.TableName].Numbers, r.origin.column().Number) {
			w.refuseRival(r.at, r.name, r.other)
		}
	}
}

func (w *rewriter) refuseRival(at int, name, other string) {
	w.problems = append(w.problems, problemf(at,
		"the target can't tell %q from %q, because it ignores case: write each with its table or under another alias, or use PostgreSQL as the target", name, other))
}
