package ivm

import (
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// This file finds the expressions of PostgreSQL whose result depends on the collation of the sink's tables, which is bytewise.

// Conditions under which the database's own collation gives what a bytewise one does.
const (
	foldsOnlyASCII = `lower('Ä') <> 'ä'`
	sortsLikeC     = `'B' < 'a' AND 'a b' < 'aa'`
)

var (
	// makesASCII are the functions whose result has only ASCII characters.
	makesASCII = strings.Fields("md5 sha1 sha2 hex to_hex encode")

	ordering  = strings.Fields("< <= > >= between min max least greatest")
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
	if key := find(keys, c.readsString); key != nil && c.Dialect == sqldialect.PostgreSQL {
		c.relyOnByteOrder(key.place)
	}
}

func (c *compiler) relyOnByteOrder(at place) {
	if c.Service || c.isTable(at.view) { // a service's author has chosen that order, by leaving out the tag human
		return
	}
	const text = `strings sort byte by byte here, unlike on an ordinary table of this database, so "Z" comes before "a": ` +
		`if that matters, leave this order out of the report, and sort when you read it, with COLLATE "default"`
	c.reliances = union(c.reliances, Reliance{Report: c.viewName, View: at.view, At: at.at, Text: text, Unless: sortsLikeC, Order: true})
}

// checkCollationOf notes the strings by which a SELECT chooses some of its rows.
func (c *compiler) checkCollationOf(s *clauses) {
	if s.tree.Limit >= 0 || s.tree.Offset > 0 {
		c.checkOrder(sorted(s.order)...)
	} else if len(s.distinctOn) > 0 {
		c.checkOrder(sorted(s.order[min(len(s.distinctOn), len(s.order)):])...)
	}
}
