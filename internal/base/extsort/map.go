package extsort

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"
)

// Map is a map in temporary files: a log-structured merge tree whose memtable belongs to the caller. It never
// deletes a key. The slices that it returns are valid until the next call.
//
// Its index takes half a byte of memory for a small pair, and its filters up to two. So a missing key rarely costs a read, any other key costs
// one, and keys in ascending order share their reads.
type Map struct {
	// FilterBytes is the memory for the Bloom filters of one level. Only the largest files get weaker filters, so a
	// missing key costs at most one read in each of those few.
	FilterBytes int

	segments   []*segment // the newest comes first
	duplicates bool       // a pair replaces no other one, and Get is not called
	err        error
}

// mergeWidth is how many segments of one level become one of the next level.
const mergeWidth = 8

// Add stores n pairs, which must have ascending keys. After an error, the map has either all of them or none.
func (m *Map) Add(n int, pairs iter.Seq2[[]byte, []byte]) error {
	added, err := m.write(n, pairs)
	if err != nil {
		return fileError(err)
	}
	m.segments = slices.Insert(m.segments, 0, added)

	for len(m.segments) >= mergeWidth && m.segments[0].level == m.segments[mergeWidth-1].level {
		parts := m.segments[:mergeWidth]
		keys := 0
		for _, s := range parts {
			keys += s.keys
		}
		merged, err := m.write(keys, m.merge(parts))
		if err != nil {
			return fileError(err)
		}

		merged.level = parts[0].level + 1
		for _, s := range parts {
			s.remove()
		}
		m.segments = slices.Replace(m.segments, 0, mergeWidth, merged)
	}
	return nil
}

func (m *Map) write(keysMax int, pairs iter.Seq2[[]byte, []byte]) (*segment, error) {
	return writeSegment(keysMax, m.FilterBytes/mergeWidth, !m.duplicates, pairs, func(err error) { m.err = cmp.Or(m.err, fileError(err)) })
}

// Bytes returns the size of the index. It is 0 until a pair has been added.
func (m *Map) Bytes() (sum int) {
	for _, s := range m.segments {
		sum += s.indexBytes
	}
	return sum
}

// Get returns the value of a key, or nil. With take, [Map.Rest] skips the key, and Add must not be called any more.
func (m *Map) Get(key []byte, take bool) []byte {
	for _, s := range m.segments {
		if !s.find(key) {
			continue
		}
		if take {
			s.taken.Set(uint(s.number))
		}
		return s.value
	}
	return nil
}

// Rest returns the pairs that were not taken, in ascending order. Call no other method meanwhile.
func (m *Map) Rest() iter.Seq2[[]byte, []byte] { return m.merge(m.segments) }

// Err returns the first error of a read. Since then, keys may have seemed to be missing.
func (m *Map) Err() error { return m.err }

// Close removes the files.
func (m *Map) Close() {
	for _, s := range m.segments {
		s.remove()
	}
	m.segments = nil
}

// merge returns the newest pair of each key, unless it was taken. There are too few segments for a heap to pay.
func (m *Map) merge(newestFirst []*segment) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		open := slices.DeleteFunc(slices.Clone(newestFirst), func(s *segment) bool { return !s.seek(0) })
		var key []byte
		for len(open) > 0 {
			// MinFunc returns the first of equal elements.
			least := slices.MinFunc(open, func(a, b *segment) int { return bytes.Compare(a.key, b.key) })
			key = append(key[:0], least.key...)
			if !least.taken.Test(uint(least.number)) && !yield(key, least.value) {
				return
			}

			open = slices.DeleteFunc(open, func(s *segment) bool {
				replaced := !m.duplicates && bytes.Equal(s.key, key)
				return (s == least || replaced) && !s.next()
			})
		}
	}
}

func fileError(err error) error {
	return fmt.Errorf("sort in a temporary file: %w: set TMPDIR to a folder with room", err)
}
