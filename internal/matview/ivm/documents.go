package ivm

import (
	"slices"
	"strings"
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

// withDocuments returns an expression that embeds stored JSON as the SELECT does.
func (c *compiler) withDocuments(e *expr) *expr {
	out := *e
	out.args = mapped(e.args, c.withDocuments)
	for i, arg := range out.args {
		if !slices.Contains(documentBuilders, e.function()) || e.text[i] == " ORDER BY " {
			break
		}
		if t := c.typeOf(arg); t.document && !givesJSON(arg) {
			out.args[i] = compose(t, asDocument, arg, arg)
		}
	}
	return &out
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
