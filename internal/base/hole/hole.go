// Package hole describes ranges of transactions that a log has lost from its archives.
package hole

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Range is the transactions of a partition from First to Last, both included.
type Range struct {
	Partition txn.Partition `json:"partition"`
	First     txn.ID        `json:"first"`
	Last      txn.ID        `json:"last"`
}

func (r Range) String() string {
	return fmt.Sprintf("transactions %d to %d of partition %d", r.First, r.Last, r.Partition)
}

// Of returns the range from first to last. It is empty if first is above last.
func Of(p txn.Partition, first, last txn.ID) Range { return Range{p, first, last} }

// List has holes, by partition and ID. None is empty, and no two touch. Its methods don't change it.
type List []Range

// With returns the list with more ranges.
func (l List) With(more ...Range) (joined List) {
	all := slices.Concat(l, more)
	slices.SortFunc(all, func(a, b Range) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.First, b.First))
	})
	for _, r := range all {
		switch i := len(joined) - 1; {
		case r.First > r.Last:
		case i >= 0 && joined[i].Partition == r.Partition && joined[i].Last >= r.First-1:
			joined[i].Last = max(joined[i].Last, r.Last)
		default:
			joined = append(joined, r)
		}
	}
	return joined
}

// Below returns all that lies below the first ID of each partition.
func Below(first []txn.ID) (l List) {
	for p, id := range first {
		if id > 0 {
			l = append(l, Range{txn.Partition(p), 0, id - 1})
		}
	}
	return l
}

// At returns the hole that has a transaction.
func (l List) At(p txn.Partition, id txn.ID) (_ Range, found bool) {
	for _, h := range l {
		if h.Partition == p && h.First <= id && id <= h.Last {
			return h, true
		}
	}
	return Range{}, false
}

// Next returns the first ID from id on that is in no hole.
func (l List) Next(p txn.Partition, id txn.ID) txn.ID {
	if h, found := l.At(p, id); found {
		return h.Last + 1
	}
	return id
}

// End returns the ID after the last hole of a partition, or 0.
func (l List) End(p txn.Partition) txn.ID {
	for _, h := range slices.Backward(l) {
		if h.Partition == p {
			return h.Last + 1
		}
	}
	return 0
}

// Covers reports whether a range lies within one hole.
func (l List) Covers(r Range) bool {
	h, found := l.At(r.Partition, r.First)
	return found && r.Last <= h.Last
}

// Within returns the parts of a range that are in holes.
func (l List) Within(r Range) (parts List) {
	for _, h := range l {
		part := Range{h.Partition, max(h.First, r.First), min(h.Last, r.Last)}
		if h.Partition == r.Partition && part.First <= part.Last {
			parts = append(parts, part)
		}
	}
	return parts
}

// Outside returns the parts of some ranges that are in no hole.
func (l List) Outside(ranges ...Range) List {
	var parts []Range
	for _, r := range ranges {
		for _, h := range l.Within(r) {
			parts = append(parts, Range{r.Partition, r.First, h.First - 1})
			r.First = h.Last + 1
		}
		parts = append(parts, r)
	}
	return List{}.With(parts...)
}

// Count returns the number of transactions.
func (l List) Count() (n int64) {
	for _, h := range l {
		n += int64(h.Last - h.First + 1)
	}
	return n
}

// String names the first few holes, or returns "none".
func (l List) String() string {
	const shownMax = 8
	var names []string
	for _, h := range l[:min(len(l), shownMax)] {
		names = append(names, h.String())
	}
	if len(l) > shownMax {
		names = append(names, fmt.Sprintf("and %d more", len(l)-shownMax))
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}
