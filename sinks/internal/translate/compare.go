package translate

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/sqlc-dev/oliphant/ast"
	"golang.org/x/text/unicode/norm"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

var (
	bytewise       = regexp.MustCompile(`(?i)^(?:C|POSIX|C\.UTF-?8|PG_UNICODE_FAST)$`)
	specialCasing  = regexp.MustCompile(`^(?:tr|az|PG)(?:[-_]|$)`)
	unorderedTypes = regexp.MustCompile(`^(?:inet|cidr|.*range)$`)
)

// unordered reports whether the order of a type is far from that of its text.
func unordered(v value) bool {
	return oneOf(v.kind, enum, interval) || v.kind == other && v.declared != nil && (v.declared.Array || unorderedTypes.MatchString(v.declared.Name))
}

// compare checks that the target equates, orders, searches or folds some values of one kind as PostgreSQL does.
func (t *translator) compare(n *ast.Node, how traits, values ...value) {
	if !how.has(equates | orders | searches | folds) {
		return
	}
	if !how.has(chooses) {
		t.need(values...)
	}
	all := merged(values)
	c := t.collationOf(all)
	switch v := xslices.Find(values, func(v value) bool { return v.kind != null && !v.constant }); {
	case how.has(orders) && unordered(v):
		t.refuse(n, "the order of the type "+v.String(), cmp.Or(remedies[string(v.kind)], "list the values with IN, or number them with CASE"))
	case oneOf(v.kind, other, interval, citext, unrounded):
		t.refuse(n, "comparing or grouping values of the type "+v.String(), cmp.Or(remedies[string(v.kind)], remedies[v.String()]))
	case !hasKind(values, text, char), all.numerals:
	case how == folds && t.foldsLess(all) && !specialCasing.MatchString(caseLocale(c)):
		t.warn(n, `SQLite changes the case of only A to Z, so the view fails on other letters: write x COLLATE "C" to keep those as they are, or compare with ILIKE`)
	case how.has(folds) && (specialCasing.MatchString(caseLocale(c)) || c.Provider == "icu" || t.mysql() && foldsASCII(c) || how == folds && t.foldsLess(all)):
		remedy := `write x COLLATE "C" to change only A to Z`
		if t.mysql() {
			remedy = `give the column a collation of libc with all letters, such as "C.utf8"`
		}
		t.refuse(n, "the case of letters beyond ASCII", remedy)
	case c.Nondeterministic, how.has(orders) && t.sortsByLanguage(all):
		t.refuse(n, "comparing strings under the collation "+cmp.Or(c.Name, c.Locale), `write x COLLATE "C" to compare their bytes`)
	case how.has(orders) && !oneOf(t.database.Settings["server_encoding"], "", "UTF8", "LATIN1", "SQL_ASCII"):
		t.refuse(n, "the order of strings in the source's encoding", "sort by a number")
	case !t.mysql(), all.stored, how == folds:
	case how.has(orders | searches), all.computed && len(values) > 1, confusable(all.literals):
		t.refuse(n, "comparing strings that come from no column", "compare the values from which they are made")
	}
}

func (t *translator) collationOf(v value) *capture.Collation {
	return cmp.Or(v.collation, &t.database.Collation)
}

// sortsByLanguage reports whether the source sorts a string in another way than by its bytes.
func (t *translator) sortsByLanguage(v value) bool {
	c := t.collationOf(v)
	return !v.numerals && (c.Provider == "icu" || !bytewise.MatchString(c.Locale))
}

// foldsLess reports whether the source changes the case of more letters than the target.
func (t *translator) foldsLess(v value) bool { return !t.mysql() && !foldsASCII(t.collationOf(v)) }

func foldsASCII(c *capture.Collation) bool { return oneOf(caseLocale(c), "C", "POSIX") }

// caseLocale returns the locale that decides the case of letters.
func caseLocale(c *capture.Collation) string {
	if c.Provider == "libc" {
		return cmp.Or(c.CType, c.Locale)
	}
	return c.Locale
}

// confusable reports whether a collation that ignores case, accents and trailing spaces may equate some strings.
func confusable(distinct []string) bool {
	base := func(r rune) rune {
		if unicode.IsMark(r) {
			return -1
		}
		return min(unicode.ToLower(r), 0x10000) // to some, all emoji are equal
	}
	folded := xslices.Map(distinct, func(s string) string { return strings.Map(base, norm.NFKD.String(strings.TrimRight(s, " "))) })
	slices.Sort(folded)
	return len(slices.Compact(folded)) < len(distinct)
}
