// Package quorum does the arithmetic of majorities: how many members are a
// majority, and which transactions a majority has.
package quorum

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Majority returns how many of n members make a majority: more than half. Any
// two majorities of the same members have at least one member in common.
func Majority(n int) int {
	return n/2 + 1
}

// Reached reports whether have out of n members are a majority. It is false if n
// is 0.
func Reached(have, n int) bool { return n > 0 && have >= Majority(n) }

// Committed returns the highest ID that a majority of members has acknowledged.
// answered has one entry for each member: the last ID that it acknowledged, or
// [txn.None] if there is none or the member does not count. Committed does not
// change answered, and does not allocate for up to 8 members.
func Committed(answered []txn.ID) txn.ID {
	switch len(answered) {
	case 0:
		return txn.None
	case 1:
		return answered[0]
	}
	var few [8]txn.ID
	sorted := append(few[:0], answered...)
	slices.Sort(sorted)
	return sorted[len(sorted)-Majority(len(sorted))]
}
