// Package partset has the set of partitions that a view applies.
package partset

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Set has some partitions of a log, in ascending order. nil stands for all of them. Nobody changes
// a Set.
type Set []txn.Partition

// New returns the set of some partitions of a log that has count of them. It is nil if list is nil,
// or has them all.
func New(list []txn.Partition, count int) (Set, error) {
	if list == nil {
		return nil, nil
	}
	s := Set(slices.Compact(slices.Sorted(slices.Values(list))))
	switch {
	case len(s) == 0:
		return nil, errors.New("the set of partitions is empty: name at least one, or give no set for all of them")
	case s[0] < 0 || int(s[len(s)-1]) >= count:
		return nil, fmt.Errorf("the set has %s, but the log has only %s: correct the set", s, All(count))
	case len(s) == count:
		return nil, nil
	}
	return s, nil
}

// All returns the partitions of a log that has count of them.
func All(count int) Set {
	s := make(Set, count)
	for p := range s {
		s[p] = txn.Partition(p)
	}
	return s
}

// numberBits limits the partitions that Parse accepts, and so the size of a range.
const numberBits = 16

// Parse reads numbers and ranges with commas between them, such as "0-3,8".
func Parse(text string) (Set, error) {
	members := make([]bool, 1<<numberBits)
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(strings.TrimSpace(from), 10, numberBits)
		last, err2 := strconv.ParseUint(strings.TrimSpace(to), 10, numberBits)
		if err1 != nil || err2 != nil || first > last {
			return nil, fmt.Errorf("%.40q is not a set of partitions: want numbers and ranges, such as 0-3,8", text)
		}
		for p := first; p <= last; p++ {
			members[p] = true
		}
	}
	var s Set
	for p, is := range members {
		if is {
			s = append(s, txn.Partition(p))
		}
	}
	return s, nil
}

// Has reports whether a partition of the log is in the set.
func (s Set) Has(p txn.Partition) bool {
	_, has := slices.BinarySearch(s, p)
	return has || s == nil
}

// First returns the lowest partition.
func (s Set) First() txn.Partition {
	if s == nil {
		return 0
	}
	return s[0]
}

// In returns the partitions of the set in a log that has count of them. It is never nil.
func (s Set) In(count int) Set {
	if s == nil {
		return All(count)
	}
	return s
}

// Text returns the set as [Parse] reads it.
func (s Set) Text() string {
	var parts []string
	for rest := s; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[n-1]+1 {
			n++
		}
		part := strconv.Itoa(int(rest[0]))
		if n > 1 {
			part += "-" + strconv.Itoa(int(rest[n-1]))
		}
		parts = append(parts, part)
		rest = rest[n:]
	}
	return strings.Join(parts, ",")
}

// String describes the set for messages, such as "partitions 0-3,8".
func (s Set) String() string {
	switch {
	case s == nil:
		return "all partitions"
	case len(s) == 1:
		return "partition " + s.Text()
	}
	return "partitions " + s.Text()
}

// Mismatch says why a view with the stored partitions can't be opened with the wanted set, on a log with count
// partitions. The text is "" if it can. sameLog is false if the log can't be the view's.
func Mismatch(view string, stored, wanted Set, count int) (text string, sameLog bool) {
	if slices.Equal(stored, wanted.In(count)) {
		return "", true
	}
	if len(stored) == 0 || int(stored[len(stored)-1]) >= count {
		return fmt.Sprintf("view %s has %d partitions, but the log has %d: open the view with its own log, or rebuild it in a new schema or database", view, len(stored), count), false
	}
	remedy := "give it the set " + stored.Text()
	if len(stored) == count {
		stored = nil
		remedy = "give it no set"
	}
	return fmt.Sprintf("view %s was built with %s, and is now opened with %s: nothing was written; %s, or rebuild it with the new set in an empty database or as a higher version",
		view, stored, wanted, remedy), true
}
