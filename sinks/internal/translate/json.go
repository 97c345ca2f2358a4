package translate

import (
	"regexp"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

var plainKey = regexp.MustCompile(`^\w[\w -]*$`)

// field translates doc->'a'->>'b', whose keys are constants. It reports whether n has that form.
func (t *translator) field(n *ast.Node) (value, bool) {
	path := ""
	var operators []int32
	doc := n
	for arrow := "->>"; nameOf(doc.GetAExpr().GetName()) == arrow; arrow = "->" {
		step := doc.GetAExpr()
		key := step.Rexpr.GetAConst().GetSval().GetSval()
		if step.Lexpr == nil || !plainKey.MatchString(key) {
			return value{}, false
		}
		path = `."` + key + `"` + path
		operators = append(operators, step.Location)
		doc = step.Lexpr
	}
	if path == "" || !oneOf(t.expr(doc).String(), "json", "jsonb") {
		return value{}, false
	}
	template := "CASE json_type($1, $2) WHEN 'text' THEN json_extract($1, $2) WHEN 'null' THEN NULL ELSE $1 -> $2 END"
	template = t.unless("json_type($1, $2) IN ('object', 'array')", "the JSON field is an object or an array", template) // SQLite drops their spaces
	if t.mysql() {                                                                                                       // left gives the result the column's collation
		template = "CASE WHEN json_type(json_extract($1, $2)) <> 'NULL' THEN concat(left($1, 0), json_unquote(json_extract($1, $2))) END"
	}
	t.Edits = append(t.Edits, func(e resolve.Editor) {
		replace(e, n, t.fill(template, "$1", operand(e, t.expr(doc)), "$2", "'$"+path+"'"))
		for _, at := range operators {
			e.Translated(at)
		}
	})
	return value{kind: text, null: true, stored: true, key: t.key(t.expr(doc).key, path)}, true
}
