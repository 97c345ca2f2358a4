// Package extsort keeps data that does not fit into memory in sorted temporary files. A [Sorter] returns strings
// in order, and a [Map] also finds and replaces single values. Only their owner can read the files.
package extsort

import "slices"

// Sorter sorts strings. Those that don't fit into its memory go to temporary files.
type Sorter struct {
	BytesMax int // of memory

	held    []string
	bytes   int
	spilled Map // has the strings as keys
}

const stringOverhead = 32 // bytes of memory for a string, besides its content

// Add adds a string.
func (s *Sorter) Add(record string) error {
	s.held = append(s.held, record)
	s.bytes += len(record) + stringOverhead
	if s.bytes < s.BytesMax {
		return nil
	}
	return s.spill()
}

func (s *Sorter) spill() error {
	slices.Sort(s.held)
	s.spilled.duplicates = true
	err := s.spilled.add(len(s.held), func(yield func(key, value []byte) bool) {
		for _, record := range s.held {
			if !yield([]byte(record), nil) {
				return
			}
		}
	})

	clear(s.held)
	s.held = s.held[:0]
	s.bytes = 0
	return err
}

// Each calls do for all strings, in ascending order. Call it once.
func (s *Sorter) Each(do func(string) error) error {
	if len(s.spilled.segments) > 0 {
		return s.merge(do)
	}
	slices.Sort(s.held)
	for _, record := range s.held {
		if err := do(record); err != nil {
			return err
		}
	}
	return nil
}

func (s *Sorter) merge(do func(string) error) error {
	if err := s.spill(); err != nil {
		return err
	}
	for record := range s.spilled.merge(s.spilled.segments) {
		if err := do(string(record)); err != nil {
			return err
		}
	}
	return s.spilled.Err()
}

// Close removes the temporary files. It returns the error of a read, if there was one.
func (s *Sorter) Close() error {
	s.spilled.Close()
	return s.spilled.Err()
}
