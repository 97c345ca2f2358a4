package txn

import (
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
