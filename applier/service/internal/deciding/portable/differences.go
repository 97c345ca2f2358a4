package portable

import (
	"cmp"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// These constructs keep their database's meaning, because programs may rely on it. Each gets a warning.
const (
	pipesMeanOr      = "|| means OR, unless sql_mode has PIPES_AS_CONCAT: write concat(a, b) or OR"
	pipesBindTighter = "|| is evaluated before arithmetic: add parentheses"
	caretMeansXor    = "^ is a bitwise XOR: for a power, write power(a, b)"
	keepsFraction    = "a division of integers keeps its fraction: multiply by 1.0 first, and round as needed"
	passesNull       = "least and greatest return NULL if any argument is NULL: wrap such arguments in coalesce"
	castLosesDigits  = "the cast loses digits: name a type such as decimal(12,2), double or datetime(6)"
	timeIsNumber     = "the time becomes a number: calculate in Go"
	ignoresAccents   = "ILIKE also ignores accents in a column with the tag human"
	comparesTexts    = "decimals or times of different types are compared as strings: join with ON, and name the columns of a UNION"
)

// warn logs each difference of a query once. It omits literals, which may be secret.
func (a *analysis) warn(log *warnings.Log) {
	for i, t := range a.tokens {
		if a.isMySQL() && t.source == "||" {
			t.difference = pipesMeanOr
		}
		if a.isMySQL() && t.is("^") {
			t.difference = caretMeansXor
		}
		if t.difference == "" {
			continue
		}

		around := a.tokens[max(i-4, 0):min(i+5, len(a.tokens)-1)]
		near := xslices.Join(around, " ", func(t token) string { return cmp.Or(t.key, "?") })
		log.Once(t.difference, near, "a query may give other rows than on PostgreSQL", "reason", t.difference, "near", near)
	}
}

// mayBeNull reports whether an expression may be NULL. It does not consider arguments and outer joins.
func (a *analysis) mayBeNull(e *expr) bool {
	switch first := &a.tokens[e.from]; {
	case e.form == constant:
		return first.is("null")
	case e.form == choice && first.is("coalesce", "ifnull"):
		return a.mayBeNull(e.parts[len(e.parts)-1])
	case e.form == arithmetic, e.form == choice && first.is("("):
		return slices.ContainsFunc(e.parts, a.mayBeNull)
	}
	return !e.column.notNull
}

// matchUnnamed notes if SQLite stores equal values of two columns differently. It is for comparisons
// that have no expression to convert.
func (a *analysis) matchUnnamed(at int, one, other column) {
	known := one.valueType != unknown && other.valueType != unknown
	hasText := one.isText() || other.isText()
	alike := one.valueType == other.valueType && one.scale == other.scale
	if !a.isMySQL() && known && hasText && !alike {
		a.tokens[at].difference = comparesTexts
	}
}

// matchJoined checks the columns by which USING or NATURAL joins a table to the earlier ones of a scope.
func (a *analysis) matchJoined(from, to int, joined *relation, s *scope) {
	before := a.tokens[max(from-4, 0):from] // as in NATURAL LEFT OUTER JOIN
	natural := slices.ContainsFunc(before, func(t token) bool { return t.is("natural") })
	using := a.tokens[a.find(from, to, "using"):to]

	for _, c := range joined.columns {
		if natural || slices.ContainsFunc(using, func(t token) bool { return t.key == c.name }) {
			a.matchUnnamed(from, s.column("", c.name), c)
		}
	}
}
