package ivm

import (
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// This file finds the expressions whose result depends on the collation of the sink's tables, which is bytewise.

// Conditions under which the database's own collation gives what a bytewise one does.
const (
	foldsOnlyASCII = `lower('Ä') <> 'ä'`
	sortsLikeC     = `'B' < 'a' AND 'a b' < 'aa'`
	isBinary       = `right(@@collation_database, 4) = '_bin' OR @@collation_database = 'binary'`
)

var (
	// makesASCII are the functions whose result has only ASCII characters.
	makesASCII = strings.Fields("md5 sha1 sha2 hex to_hex encode")

	ordering  = strings.Fields("< <= > >= between min max least greatest")
	equating  = strings.Fields("= <> != <=> in like regexp rlike regexp_like regexp_instr regexp_replace regexp_substr nullif locate instr position strcmp field find_in_set")
	matchesBy = regexp.MustCompile(`(?i)~|ilike|similar|regexp_|substring`)
	// letterClass is a part of a regular expression whose meaning depends on what counts as a letter.
	letterClass = regexp.MustCompile(`\\[wWmMyY]|\[:(?:alpha|alnum|upper|lower|word|punct|print|graph):\]`)
	// caseFlag is an operator, an embedded option or an argument that makes a match ignore case.
	caseFlag = regexp.MustCompile(`(?i:ilike)|~\*|\(\?[a-z]*i[a-z]*\)|'[a-z]{0,2}i[a-z]{0,2}'$`)
)

// readsString reports whether a value may have the collation of a string in the sink's tables. Unlike
// [compiler.sortsBytewise], it says yes if it is not sure.
func (c *compiler) readsString(e *expr) bool {
	if k := c.typeOf(e).kind; k != text && k != unknown || slices.Contains(makesASCII, e.name) {
		return false
	}
	if c.Dialect == sqldialect.MySQL && slices.Contains([]string{"lower", "upper", "lcase", "ucase"}, e.name) { // they know all letters there
		return false
	}

	switch e.kind {
	case sqltree.Column:
		return c.traitsOf(e).isString
	case sqltree.Subquery:
		return e.sub.traits.isString
	case parameter:
		return e.traits.isString
	case sqltree.Case:
		return slices.ContainsFunc(e.results(), c.readsString)
	}
	return e.name != "count" && slices.ContainsFunc(e.values(), c.readsString)
}

// isStoredString reports whether a column of the sink's tables has strings whose comparison may surprise.
func (c *compiler) isStoredString(col *column) bool {
	return col.declared == schema.Text && (!col.oneCase || c.Dialect != sqldialect.MySQL)
}

// checkLetters notes the functions and operators of PostgreSQL that fold, classify or sort those strings.
func (c *compiler) checkLetters(e *expr) {
	if e.call != nil {
		c.checkOrder(sorted(e.order())...)
	}
	if !slices.ContainsFunc(e.operands(), c.readsString) {
		return
	}

	switch {
	case slices.Contains([]string{"lower", "upper", "initcap", "casefold"}, e.name):
		c.relyOnASCII(e.place, e.name, "")
	case c.matchesLetters(e):
		c.relyOnASCII(e.place, "this match", ", and write the letters into the pattern")
	case slices.Contains(ordering, e.name), e.call != nil && e.call.distinct && c.listing(e.name):
		c.relyOnByteOrder(e.place)
	}
}

// matchesLetters reports whether an expression matches a pattern that may ask what a letter is, or what its other case is.
func (c *compiler) matchesLetters(e *expr) bool {
	written := strings.Join(e.text, " ")
	if len(e.args) < 2 || e.kind != sqltree.Operator && e.kind != sqltree.Function || !matchesBy.MatchString(written) {
		return false
	}

	pattern := e.args[1]
	if pattern.kind != sqltree.Constant {
		return !c.typeOf(pattern).number() && e.name != "substring"
	}
	ignoresCase := caseFlag.MatchString(written) || caseFlag.MatchString(pattern.text[0])
	if last := e.args[len(e.args)-1]; len(e.args) > 2 && last.kind == sqltree.Constant {
		ignoresCase = ignoresCase || caseFlag.MatchString(last.text[0])
	}
	beyondASCII := strings.ContainsFunc(pattern.text[0], func(r rune) bool { return r > 127 || r == '&' }) // as in U&'\00FC'
	return ignoresCase && beyondASCII || letterClass.MatchString(pattern.text[0])
}

func (c *compiler) relyOnASCII(at place, what, more string) {
	remedy := "store a column that a rule fills with lower(d.field) or upper(d.field)"
	if c.Service {
		remedy = "store a column that the apply function fills with strings.ToLower or strings.ToUpper"
	}
	c.rely(at, foldsOnlyASCII, what+" knows only the letters A to Z here, unlike on an ordinary table of this database, so Ü and ü stay apart: "+remedy+more)
}

// checkOrder notes the first string among the keys of an order that decides about a result.
func (c *compiler) checkOrder(keys ...*expr) {
	if c.Dialect == sqldialect.MySQL {
		c.checkEquality(keys...)
	} else if key := find(keys, c.readsString); key != nil && c.Dialect == sqldialect.PostgreSQL {
		c.relyOnByteOrder(key.place)
	}
}

func (c *compiler) relyOnByteOrder(at place) {
	if !c.Service { // its author has chosen that order, by leaving out the tag human
		c.rely(at, sortsLikeC, `strings sort byte by byte here, unlike on an ordinary table of this database, so "Z" comes before "a": `+
			`if that matters, leave this order out of the report, and sort when you read it, with COLLATE "default"`)
	}
}

// checkLettersOfMySQL notes the functions and operators that compare strings.
func (c *compiler) checkLettersOfMySQL(e *expr) {
	if e.call != nil {
		c.checkEquality(slices.Concat(e.partition(), sorted(e.order()))...)
	}
	isSimpleCase := e.kind == sqltree.Case && bare(e.text[0]) == "case"
	if isSimpleCase {
		c.checkEquality(e.args[0])
	}
	if slices.Contains(equating, e.name) || slices.Contains(ordering, e.name) || e.call != nil && e.call.distinct {
		c.checkEquality(e.operands()...)
	}
}

// checkEquality notes values that MySQL compares. Most reports have several such places, so only the first is noted.
func (c *compiler) checkEquality(values ...*expr) {
	if c.Dialect != sqldialect.MySQL || c.Service { // see relyOnByteOrder
		return
	}

	value := find(values, c.readsString)
	noted := slices.ContainsFunc(c.reliances, func(r Reliance) bool { return r.Unless == isBinary })
	if value != nil && !noted {
		c.rely(value.place, isBinary, `this report compares strings byte by byte, unlike an ordinary table of this database, so "Ü", "ü" and "u" stay apart: `+
			"to ignore case, use lower(…), or a column that a rule fills with lower(d.field)")
	}
}

// checkCollationOf notes the strings by which a SELECT groups its rows, or chooses some.
func (c *compiler) checkCollationOf(s *clauses) {
	c.checkEquality(s.groupBy...)
	if s.tree.Distinct && s.tree.Union == nil {
		c.checkEquality(s.outs...)
	}

	if s.tree.Limit >= 0 || s.tree.Offset > 0 {
		c.checkOrder(sorted(s.order)...)
	} else if len(s.distinctOn) > 0 {
		c.checkOrder(sorted(s.order[min(len(s.distinctOn), len(s.order)):])...)
	}
}
