package index

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// Span is a range of the positions under one hash, and the direction in which it is read.
type Span struct {
	Hash         uint64
	From, Before string // it includes From, and not Before
	Descending   bool
}

// end is above all positions. Only an order of byte slices could begin like it, and that is shorter.
var end = strings.Repeat("\xff", model.OrderMax+1)

// All returns the span of all positions under a hash.
func All(hash uint64) Span { return Span{Hash: hash, Before: end} }

func (s Span) has(position string) bool { return position >= s.From && position < s.Before }

// After returns what is left of the span when it has been read up to a position.
func (s Span) After(position string) Span {
	if s.Descending {
		s.Before = min(s.Before, position)
	} else {
		s.From = max(s.From, position+"\x00")
	}
	return s
}

// compare compares two positions in the direction of the span.
func (s Span) compare(a, b string) int {
	if s.Descending {
		return strings.Compare(b, a)
	}
	return strings.Compare(a, b)
}

func (s Span) sort(entries []Stored) {
	slices.SortFunc(entries, func(a, b Stored) int { return s.compare(a.Position, b.Position) })
}

// first returns a copy of the span's first entries. all is in ascending order.
func (s Span) first(all []Stored, limit int) (entries []Stored, more bool) {
	all = all[:search(all, s.Before)]
	all = all[search(all, s.From):]
	if len(all) > limit {
		more = true
		if s.Descending {
			all = all[len(all)-limit:]
		} else {
			all = all[:limit]
		}
	}
	entries = slices.Clone(all)
	if s.Descending {
		slices.Reverse(entries)
	}
	return entries, more
}

// search returns the index of the first entry at or above a position.
func search(all []Stored, position string) int {
	i, _ := slices.BinarySearchFunc(all, position, func(s Stored, p string) int { return strings.Compare(s.Position, p) })
	return i
}
