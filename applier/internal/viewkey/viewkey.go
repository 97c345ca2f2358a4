// Package viewkey marks a key that a transaction waits for, but does not change. The transaction is
// held behind a letter that changes the key. If it becomes a letter itself, the key blocks nobody.
package viewkey

import "strings"

// prefix is stored with letters.
const prefix = "waltz.behind "

// Behind returns the marked form of a key.
func Behind(key string) string { return prefix + key }

// Parse returns a key without its mark, and reports whether it had one.
func Parse(stored string) (key string, marked bool) { return strings.CutPrefix(stored, prefix) }
