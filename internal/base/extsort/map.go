package extsort

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
)

// Map is a map of strings that moves its pairs to temporary files when its owner asks for that: a log-structured merge
// tree. A key that it lacks has the empty value.
//
// The index of its files takes two bytes of memory for a small pair, and their filters up to two more. So a missing
// key rarely costs a read, any other key costs one, and keys in ascending order share their reads.
type Map struct {
	// FilterBytes is the memory for the Bloom filters of one level. Only the largest files get weaker filters, so a
	// missing key costs at most one read in each of those few.
	FilterBytes int

	held      map[string]string // a pair hides the one in the files, also if its value is empty
	heldBytes int

	segments   []*segment // the newest comes first
	duplicates bool       // a pair replaces no other one, and Get is not called
	err        error
}

// mergeWidth is how many segments of one level become one of the next level.
const mergeWidth = 8

const pairOverhead = 96 // bytes of memory for a pair, besides its content

// Put sets the value of a key, in memory.
func (m *Map) Put(key, value []byte) {
	if len(value) == 0 && len(m.segments) == 0 {
		m.forget(string(key))
		return
	}

	if m.held == nil {
		m.held = map[string]string{}
	}
	old, had := m.held[string(key)]
	if !had {
		m.heldBytes += pairOverhead + len(key)
	}
	m.heldBytes += len(value) - len(old)
	m.held[string(key)] = string(value)
}

func (m *Map) forget(key string) {
	if old, had := m.held[key]; had {
		m.heldBytes -= pairOverhead + len(key) + len(old)
		delete(m.held, key)
	}
}

// Forget drops some keys from the memory. Their values are undefined from then on.
func (m *Map) Forget(drops func(key string) bool) {
	for key := range m.held {
		if drops(key) {
			m.forget(key)
		}
	}
}

// Held returns the number of pairs in memory.
func (m *Map) Held() int { return len(m.held) }

// HeldBytes returns the size of the pairs in memory.
func (m *Map) HeldBytes() int { return m.heldBytes }

// Spill moves all pairs from the memory to a file, because a busy key returns with one read. After an error, the map
// still has all of them.
func (m *Map) Spill() error {
	err := m.add(len(m.held), func(yield func(key, value []byte) bool) {
		for _, key := range slices.Sorted(maps.Keys(m.held)) {
			if !yield([]byte(key), []byte(m.held[key])) {
				return
			}
		}
	})
	if err != nil {
		return err
	}

	m.held, m.heldBytes = nil, 0
	return nil
}

// add stores n pairs, which must have ascending keys. After an error, the files have either all of them or none.
func (m *Map) add(n int, pairs iter.Seq2[[]byte, []byte]) error {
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

// IndexBytes returns the memory that the files need.
func (m *Map) IndexBytes() (sum int) {
	for _, s := range m.segments {
		sum += s.indexBytes
	}
	return sum
}

// Get returns the value of a key, and keeps it in memory.
func (m *Map) Get(key []byte) string {
	if value, has := m.held[string(key)]; has || len(m.segments) == 0 {
		return value
	}
	spilled := m.find(key, false)
	m.Put(key, spilled)
	return string(spilled)
}

// Take returns the value of a key, which [Map.Rest] then skips. Take each key once, and after the last Put.
func (m *Map) Take(key []byte) string {
	spilled := m.find(key, true)
	if value, has := m.held[string(key)]; has {
		m.forget(string(key))
		return value
	}
	return string(spilled)
}

// find returns the value that the files have for a key, or nil. It is valid until the next call.
func (m *Map) find(key []byte, take bool) []byte {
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

// Rest returns the pairs that were not taken, in any order. Some may have empty values. Call it once, and no other
// method meanwhile.
func (m *Map) Rest() iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		for key := range m.held {
			if !yield(key, m.Take([]byte(key))) {
				return
			}
		}
		m.held = nil

		for key, value := range m.merge(m.segments) {
			if !yield(string(key), string(value)) {
				return
			}
		}
	}
}

// Err returns the first error of a read. Since then, keys may have seemed to be missing.
func (m *Map) Err() error { return m.err }

// Close removes the files, and frees the memory.
func (m *Map) Close() {
	for _, s := range m.segments {
		s.remove()
	}
	m.held, m.segments = nil, nil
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
