package translate

import (
	"slices"

	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// guard makes a SELECT fail where the target would go on with a null, or with a wrong value. It has a template of
// that condition for each target.
type guard struct{ reason, mysql, sqlite string }

const (
	byZero   = "$2 = 0 AND $1 IS NOT NULL"
	noTruth  = "lower(trim($1)) NOT IN (" + trueWords + ", 'f', 'false', 'n', 'no', 'off', '0')"
	noNumber = "CAST($1 AS numeric) <> $1" // the comparison converts only a string that is a number
	// These are the blocks of Unicode after Latin-1 whose letters have a case.
	cased = "\u0100-\u058f\u10a0-\u13ff\u1c80-\u1ffc\u2126-\u2184\u24b6-\u24e9\u2c00-\u2d2d\ua640-\uabbf\ufb00-\ufb17\uff21-\uff5a\U00010400-\U0001e943"
)

// guardOf returns the guard of a call, or nil.
func (t *translator) guardOf(r rule, args []value) *guard {
	switch {
	case oneOf(r.name, "/", "%", "mod") && !args[1].nonzero:
		if !args[1].ragged {
			t.need(args[1])
		}
		return &guard{"division by zero", byZero, byZero}
	case r.name == "sqrt":
		return &guard{"square root of a negative number", "$1 < 0", "$1 < 0"}
	case r.name == "ln":
		return &guard{"logarithm of a number that is not positive", "$1 <= 0", "$1 <= 0"}
	case r.name == "lower" && t.foldsLess(args[0]):
		return &guard{reason: "lower of a letter beyond ASCII", sqlite: "glob('*[À-Þ" + cased + "]*', $1)"}
	case r.name == "upper" && t.foldsLess(args[0]):
		return &guard{reason: "upper of a letter beyond ASCII", sqlite: "glob('*[µß-ÿ" + cased + "]*', $1)"}
	case r.name[0] != ':' || !slices.Contains(r.params, text):
	case r.result == boolean:
		return &guard{"invalid input for a boolean", noTruth, noTruth}
	case oneOf(r.result, integer, bigint):
		return &guard{"invalid input for an integer", "regexp_instr($1, '^ *[+-]?[0-9]+ *$') = 0", noNumber + " OR glob('*[.eE]*', $1)"}
	case oneOf(r.result, numeric, float):
		return &guard{"invalid input for a number", "regexp_instr($1, '^ *[+-]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][+-]?[0-9]+)? *$') = 0", noNumber}
	}
	return nil
}

// place puts a guard around the last argument of a call. In a filtered query, it gives null.
func (t *translator) place(e resolve.Editor, q *Query, g *guard, args []value) {
	condition := g.sqlite
	if t.mysql() {
		condition = g.mysql
	}
	guarded := args[len(args)-1]
	template := t.unless(condition, g.reason, "$2")
	if q.filtered {
		template = "CASE WHEN NOT (" + condition + ") THEN $2 END"
	}
	replace(e, guarded.node, t.fill(template, "$1", operand(e, args[0]), "$2", operand(e, guarded)))
}

// unless returns the template of a value that fails under a condition. A SELECT can't raise an error, so this
// provokes one whose message has the reason.
func (t *translator) unless(condition, reason, result string) string {
	one := "json_extract('1', CASE WHEN " + condition + " THEN '" + reason + "' ELSE '$' END)"
	if t.mysql() {
		one = "exp(length('" + reason + "') * CASE WHEN " + condition + " THEN 1000 ELSE 0 END)"
	}
	return "CASE WHEN " + one + " = 1 THEN " + result + " END"
}
