package txn

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Prefixes are the beginnings of the names of kinds, such as "support.".
type Prefixes []string

// Add adds the prefix of a pattern such as "support.*". It returns false if the text does not end with ".*".
func (p *Prefixes) Add(pattern string) bool {
	if !strings.HasSuffix(pattern, ".*") {
		return false
	}
	*p = append(*p, strings.TrimSuffix(pattern, "*"))
	return true
}

// Match reports whether the name of a kind has one of the prefixes.
func (p Prefixes) Match(kind string) bool {
	return slices.ContainsFunc(p, func(prefix string) bool { return strings.HasPrefix(kind, prefix) })
}

// MisspelledPrefix returns advice for a text that looks like a pattern for [Prefixes.Add], but matches nothing. For any
// other text, it returns "".
func MisspelledPrefix(text string) string {
	team := strings.Trim(text, " .*")
	looksLikeOne := strings.Contains(text, "*") || strings.HasSuffix(text, ".")
	if !looksLikeOne || team != "" && text == team+".*" {
		return ""
	}
	return fmt.Sprintf("%q is no prefix, and ignores only a kind with exactly that name: write a prefix as in %q", text, cmp.Or(team, "support")+".*")
}
