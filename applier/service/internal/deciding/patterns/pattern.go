// Package patterns keeps the idempotency keys of a route when its wildcards are renamed.
//
// A stored key contains the text of its route's pattern: "SERVICE PATTERN:KEY". New IDs and effect keys
// follow from that text, and releases before 0.5.0 know no other form. So a route continues to use
// the text that its keys have. Patterns that differ only in the names of wildcards are aliases.
//
// A [Registry] learns a route's aliases from three sources:
//
//   - The keys in the database and in the feed. They are in every rebuild.
//   - The deploy metadata. It is needed because the key of a caller is a hash, and because keys expire.
//   - Transactions of the kind waltz.route, with the key "waltz.route:SERVICE PATTERN:" and the data {}.
//     They carry the patterns of hashed keys through a rebuild.
package patterns

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// Kind is the kind of the transactions that record a pattern.
const Kind = "waltz.route"

// Key returns the stored form of a request's key. route is a pattern, or the method of a request.
func Key(service, route, key string) string { return service + " " + route + ":" + key }

// RecordKey returns the key of the transaction that records a pattern.
func RecordKey(service, pattern string) string { return recordPrefix + Key(service, pattern, "") }

const recordPrefix = Kind + ":"

var (
	wildcard    = regexp.MustCompile(`\{[\pL_][\pL\pN_]*`)
	leadingName = regexp.MustCompile(`^[\pL\pN_]*`)
)

// template has the parts of a pattern around the names of its wildcards. The last part ends with the
// colon that follows the pattern in a key.
type template []string

func templateOf(pattern string) template {
	return strings.Split(wildcard.ReplaceAllString(pattern, "{\x00")+":", "\x00")
}

// match returns the alias with which a text begins, or "". All texts that share the first n bytes give the
// same result. n exceeds the length of a text that ends too early.
func (t template) match(text string) (alias string, n int) {
	for i, part := range t {
		if i > 0 {
			n += len(leadingName.FindString(text[n:]))
		}
		for j := range len(part) {
			if n == len(text) || text[n] != part[j] {
				return "", n + 1
			}
			n++
		}
	}
	return text[:n-1], n
}

// Gone reports whether a key belongs to a pattern that a mux lacks. text is the key without its
// service. Both the pattern and the caller's key may contain colons.
func Gone(mux *http.ServeMux, text string) bool {
	before, path, _ := strings.Cut(text, "/")
	method, host, hasMethod := strings.Cut(before, " ")
	if !hasMethod || method != strings.ToUpper(method) || strings.Contains(before, ":") {
		return false // it may be the method of a request, such as /bank.Bank/Pay
	}
	for end := range len(path) {
		if path[end] != ':' {
			continue
		}
		target := &url.URL{Path: "/" + strings.TrimSuffix(path[:end], "{$}")}
		_, pattern := mux.Handler(&http.Request{Method: method, Host: strings.TrimSpace(host), URL: target})
		alias, _ := templateOf(pattern).match(text)
		if alias != "" || strings.HasSuffix(pattern, "/") { // another mux may serve a subtree
			return false
		}
	}
	return true
}
