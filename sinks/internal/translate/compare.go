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
	specialCasing  = regexp.MustCompile(`^(?:tr|az|PG)_`)
	unorderedTypes = regexp.MustCompile(`^(?:interval|inet|cidr|.*range)$`)
)

// unordered reports whether the order of a type is far from that of its text.
func unordered(v value) bool {
	return v.kind == enum || v.kind == other && v.declared != nil && (v.declared.Array || unorderedTypes.MatchString(v.declared.Name))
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
	c := cmp.Or(all.collation, &t.database.Collation)
	switch v := xslices.Find(values, func(v value) bool { return v.kind != null && !v.constant }); {
	case how.has(orders) && unordered(v):
		t.refuse(n, "the order of the type "+v.String(), "list the values with IN, or number them with CASE")
		t.Problems[len(t.Problems)-1].Always = true
	case oneOf(v.kind, other, citext, unrounded):
		t.refuse(n, "comparing or grouping values of the type "+v.String(), cmp.Or(remedies[string(v.kind)], remedies[v.String()]))
	case !hasKind(values, text, char), all.numerals:
	case how.has(folds) && !t.foldsLike(c):
		remedy := `write x COLLATE "C" to change only A to Z`
		if t.mysql() {
			remedy = `give the column a collation of libc with all letters, such as "C.utf8"`
		}
		t.refuse(n, "the case of letters beyond ASCII", remedy)
	case c.Nondeterministic, how.has(orders) && (c.Provider == "icu" || !bytewise.MatchString(c.Locale)):
		t.refuse(n, "comparing strings under the collation "+cmp.Or(c.Name, c.Locale), `write x COLLATE "C" to compare their bytes`)
	case how.has(orders) && !oneOf(t.database.Settings["server_encoding"], "", "UTF8", "LATIN1", "SQL_ASCII"):
		t.refuse(n, "the order of strings in the source's encoding", "sort by a number")
	case !t.mysql(), all.stored, how == folds:
	case how.has(orders | searches), all.computed && len(values) > 1, confusable(all.literals):
		t.refuse(n, "comparing strings that come from no column", "compare the values from which they are made")
	}
}

// foldsLike reports whether the target changes the case of the same letters as a collation.
func (t *translator) foldsLike(c *capture.Collation) bool {
	locale := c.Locale
	if c.Provider == "libc" {
		locale = cmp.Or(c.CType, locale)
	}
	onlyASCII := oneOf(locale, "C", "POSIX")
	return c.Provider != "icu" && onlyASCII != t.mysql() && !specialCasing.MatchString(locale)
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
