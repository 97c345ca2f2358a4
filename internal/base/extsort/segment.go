package extsort

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"iter"
	"os"
	"slices"
	"sort"

	"github.com/bits-and-blooms/bitset"
	"github.com/bits-and-blooms/bloom/v3"
)

// segment is an immutable file of pairs with ascending keys, and a cursor. Each key and each value follows its length
// as a uvarint. A block is a sequence of whole pairs.
type segment struct {
	file    *os.File
	removed bool
	failed  func(error) // gets the errors of reads
	level   int         // how often its pairs were merged
	keys    int

	blocks     []block
	filter     *bloom.BloomFilter
	taken      bitset.BitSet // by the numbers of pairs
	indexBytes int

	// The cursor is at a pair of blocks[loaded], if there is a buffer. Its slices point into that buffer.
	loaded, number   int
	key, value, rest []byte
	buffer           []byte
}

type block struct {
	firstKey    []byte
	firstNumber int
	offset      int64
	size        int
}

const (
	blockBytes    = 4 << 10 // each lookup reads and searches one block
	blockOverhead = 64      // bytes of memory, besides the first key
	bitsPerKeyMax = 16      // such a filter lets one of 1,700 missing keys pass
)

// writeSegment writes a file. Its filter takes at most filterBytes, or one bit for each key. Only a searchable one
// keeps keys in memory, because a key may be as large as a block.
func writeSegment(keysMax, filterBytes int, searchable bool, pairs iter.Seq2[[]byte, []byte], failed func(error)) (*segment, error) {
	file, err := os.CreateTemp("", "waltz-verify-")
	if err != nil {
		return nil, err
	}
	bits := max(1, min(bitsPerKeyMax, 8*filterBytes/max(keysMax, 1)))
	s := &segment{file: file, failed: failed, filter: bloom.New(uint(keysMax*bits), uint(bits/2)), indexBytes: keysMax * (bits + 1) / 8}

	// Where an open file can be removed, even a killed process leaves nothing behind.
	s.removed = os.Remove(file.Name()) == nil

	w := bufio.NewWriterSize(file, 32*blockBytes)
	var offset int64
	for key, value := range pairs {
		if s.keys == 0 || s.blocks[len(s.blocks)-1].size >= blockBytes {
			next := block{firstNumber: s.keys, offset: offset}
			if searchable {
				next.firstKey = bytes.Clone(key)
			}
			s.blocks = append(s.blocks, next)
			s.indexBytes += blockOverhead + len(next.firstKey)
		}

		n, _ := w.Write(appendSized(appendSized(w.AvailableBuffer(), key), value)) // Flush returns the first error
		offset += int64(n)
		s.blocks[len(s.blocks)-1].size += n
		s.filter.Add(key)
		s.keys++
	}

	if err := w.Flush(); err != nil {
		s.remove()
		return nil, err
	}
	return s, nil
}

func (s *segment) remove() {
	_ = s.file.Close() // nobody needs its content
	if !s.removed {
		_ = os.Remove(s.file.Name())
	}
}

func appendSized(to, field []byte) []byte {
	return append(binary.AppendUvarint(to, uint64(len(field))), field...)
}

func cutSized(from []byte) (field, rest []byte) {
	size, n := binary.Uvarint(from)
	return from[n:][:size], from[n:][size:]
}

// find moves the cursor to a key. Like next and seek, it reports whether there is such a pair.
func (s *segment) find(key []byte) bool {
	if !s.filter.Test(key) {
		return false
	}

	i := sort.Search(len(s.blocks), func(i int) bool { return bytes.Compare(s.blocks[i].firstKey, key) > 0 }) - 1
	isAhead := s.buffer != nil && i == s.loaded && bytes.Compare(s.key, key) <= 0
	if !isAhead && !s.seek(i) {
		return false
	}

	for len(s.rest) > 0 && bytes.Compare(s.key, key) < 0 {
		s.next()
	}
	return bytes.Equal(s.key, key)
}

func (s *segment) next() bool {
	if len(s.rest) == 0 {
		return s.seek(s.loaded + 1)
	}
	s.key, s.rest = cutSized(s.rest)
	s.value, s.rest = cutSized(s.rest)
	s.number++
	return true
}

// seek moves the cursor to the first pair of a block.
func (s *segment) seek(i int) bool {
	if i < 0 || i == len(s.blocks) {
		return false
	}

	b := &s.blocks[i]
	s.buffer = slices.Grow(s.buffer[:0], b.size)[:b.size]
	if _, err := s.file.ReadAt(s.buffer, b.offset); err != nil {
		s.failed(err)
		s.buffer = nil
		return false
	}

	s.loaded = i
	s.number = b.firstNumber - 1
	s.rest = s.buffer
	return s.next()
}
