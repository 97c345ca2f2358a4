package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// MariaDB's JSON is a string with a mark, which makes json_object embed it instead of quoting it.
// The columns of a step lose that mark. MariaDB and MySQL run the same plan, so what only one of
// them needs is in executable comments.

var (
	documentLists    = strings.Fields("json_arrayagg json_objectagg")
	documentBuilders = append(strings.Fields("json_array json_object"), documentLists...)
)

// asDocument marks a value as JSON. JSON_QUERY keeps its spaces, but gives null for a scalar.
const asDocument = "COALESCE(/*M! JSON_QUERY*/(? /*M! , '$'*/), /*M! JSON_EXTRACT*/(? /*M! , '$'*/))"

// predicates give true or false in MySQL's JSON, as the [conditions] do. A column of a step gives 1 or 0.
var predicates = strings.Fields("exists isnull json_contains json_valid regexp regexp_like rlike")

func isPredicate(e *sqltree.Expr) bool {
	return e.Kind != sqltree.Column && slices.Contains(slices.Concat(conditions, predicates), e.Name)
}

// restoring returns a template for each argument of a function that builds JSON, and nil for other
// expressions. The template restores what the argument loses if a step stores it, or is "".
func (c *compiler) restoring(e *sqltree.Expr) []string {
	builders := [3][]string{sqldialect.SQLite: embedding, sqldialect.MySQL: documentBuilders}[c.Dialect]
	if c.Uncorrected || e.Kind != sqltree.Function || !slices.Contains(builders, e.Name) {
		return nil
	}
	return mapped(e.Args, func(arg *sqltree.Expr) string {
		switch {
		case arg.Kind == sqltree.Column:
		case c.Dialect == sqldialect.MySQL && isPredicate(arg):
			return "? <> 0"
		case c.Dialect == sqldialect.MySQL && slices.Contains([]string{"min", "max"}, arg.Name) && every(arg.Args, isPredicate):
			return "? /*M! <> 0 */"
		case c.Dialect == sqldialect.SQLite && passesSubtype(arg):
			return "json(?)"
		}
		return ""
	})
}

// withDocuments returns an expression that embeds stored values in JSON as the SELECT does.
func (c *compiler) withDocuments(e *expr) *expr {
	if !e.has(func(part *expr) bool { return len(part.restored) > 0 }) {
		return e
	}
	c.buildsJSON = true

	out := *e
	out.args = mapped(e.args, c.withDocuments)
	for i, arg := range out.args[:len(e.restored)] {
		switch t := c.typeOf(arg); {
		case e.restored[i] != "":
			out.args[i] = compose(t, e.restored[i], arg)
		case c.Dialect == sqldialect.MySQL && t.document && !givesJSON(arg):
			out.args[i] = compose(t, asDocument, arg, arg)
		}
	}
	return &out
}

// picksDocument reports whether a call such as max or lag gives JSON. MariaDB keeps only the mark of a column.
func picksDocument(call *expr) bool {
	return call.args[0].column != nil && call.args[0].column.typ.document
}

// documentList returns the subquery for one of [documentLists] over the rows v. MySQL's have no
// ORDER BY, so they read sorted rows. MariaDB can't sort those of json_objectagg in either way.
func documentList(list *expr, from string, name func(*expr) string) string {
	call, order := strings.TrimSuffix(list.sql(name), ")"), ""
	if i := slices.Index(list.text, " ORDER BY "); i >= 0 {
		end := len((&expr{text: list.text[:i], args: list.args}).sql(name))
		call, order = call[:end], call[end:]
	}
	if strings.Contains(order, "*/") { // a comment can't hold it
		return "(SELECT " + call + order + ")" + from + ")"
	}
	if list.function() == "json_arrayagg" {
		call += " /*M!" + order + " */"
	}
	return "(SELECT " + call + ") /*!80000 FROM (SELECT * */" + from + " /*!80000" + order + unlimited + ") AS v */)"
}
