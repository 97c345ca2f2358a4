package rules

import "strings"

// ColumnSet is a set of indexes of columns. It is a value: equal sets are ==, and the zero value is
// empty. Only sets with a column after the first 64 allocate memory.
//
// The fields are exported for encoding/gob only.
type ColumnSet struct {
	Low  uint64 // a bit for each of the first 64 columns
	High string // a bit for each further column; the last byte is never zero
}

const lowColumns = 64

// FirstColumns returns the set of the first n columns.
func FirstColumns(n int) ColumnSet {
	if n <= lowColumns {
		return ColumnSet{Low: 1<<n - 1}
	}
	n -= lowColumns
	high := strings.Repeat("\xff", n/8)
	if n%8 > 0 {
		high += string([]byte{1<<(n%8) - 1})
	}
	return ColumnSet{Low: 1<<lowColumns - 1, High: high}
}

// Empty reports whether the set has no column.
func (s ColumnSet) Empty() bool { return s.Low == 0 && s.High == "" }

// Contains reports whether the set has a column.
func (s ColumnSet) Contains(column int) bool {
	if column < lowColumns {
		return s.Low&(1<<column) != 0
	}
	column -= lowColumns
	return column/8 < len(s.High) && s.High[column/8]&(1<<(column%8)) != 0
}

// With returns the set with one more column.
func (s ColumnSet) With(column int) ColumnSet {
	if column < lowColumns {
		s.Low |= 1 << column
	} else if !s.Contains(column) {
		s.High = flipped(s.High, column-lowColumns)
	}
	return s
}

// Without returns the set without a column.
func (s ColumnSet) Without(column int) ColumnSet {
	if column < lowColumns {
		s.Low &^= 1 << column
	} else if s.Contains(column) {
		s.High = flipped(s.High, column-lowColumns)
	}
	return s
}

func flipped(bits string, bit int) string {
	b := make([]byte, max(len(bits), bit/8+1))
	copy(b, bits)
	b[bit/8] ^= 1 << (bit % 8)
	return strings.TrimRight(string(b), "\x00")
}

// Union returns the columns that are in either set.
func (s ColumnSet) Union(other ColumnSet) ColumnSet {
	if len(s.High) < len(other.High) {
		s, other = other, s
	}
	s.Low |= other.Low
	if other.High == "" || other.High == s.High {
		return s
	}
	b := []byte(s.High)
	for i := range len(other.High) {
		b[i] |= other.High[i]
	}
	s.High = string(b)
	return s
}

// Overlaps reports whether a column is in both sets.
func (s ColumnSet) Overlaps(other ColumnSet) bool {
	for i := range min(len(s.High), len(other.High)) {
		if s.High[i]&other.High[i] != 0 {
			return true
		}
	}
	return s.Low&other.Low != 0
}
