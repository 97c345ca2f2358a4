package tables

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"math"
	"os"

	"github.com/waltz-log/waltz/sinks/internal/rules"
)

type recordKind uint8

const (
	changeRecord  recordKind = iota // a change from the log
	historyRecord                   // the result of the changes so far
	rowRecord                       // a row of a table
)

// record is one input of a [Replay].
type record struct {
	Kind        recordKind
	View, Rule  int // indexes
	Truncates   int // of the table, before this record
	Row         Row
	Expect      []rules.Expected
	State       state
	Since, Last Origin
	Masses      []float64
}

// spill keeps records in temporary files. Those of one key are in one file, in their order.
type spill struct {
	files [64]*spillFile
	seed  maphash.Seed
}

type spillFile struct {
	file    *os.File
	buffer  *bufio.Writer
	encoder *gob.Encoder
	removed bool
}

func newSpill() *spill { return &spill{seed: maphash.MakeSeed()} }

func (s *spill) fileOf(key []byte) int {
	return int(maphash.Bytes(s.seed, key) % uint64(len(s.files)))
}

func (s *spill) write(key []byte, rec *record) error {
	i := s.fileOf(key)
	if s.files[i] == nil {
		file, err := os.CreateTemp("", "waltz-verify-")
		if err != nil {
			return spillError(err)
		}
		buffer := bufio.NewWriterSize(file, 32<<10)
		// Where an open file can be removed, even a killed process leaves nothing behind.
		s.files[i] = &spillFile{file, buffer, gob.NewEncoder(buffer), os.Remove(file.Name()) == nil}
	}
	return spillError(s.files[i].encoder.Encode(rec))
}

// read calls do for each record of a file, and then removes the file.
func (s *spill) read(i int, do func(*record) error) error {
	f := s.files[i]
	if err := s.scan(i, do); err != nil || f == nil {
		return err
	}
	s.files[i] = nil
	return f.close()
}

// scan calls do for each record that a file has so far.
func (s *spill) scan(i int, do func(*record) error) error {
	f := s.files[i]
	if f == nil {
		return nil
	}
	if err := f.buffer.Flush(); err != nil {
		return spillError(err)
	}
	for decoder := gob.NewDecoder(io.NewSectionReader(f.file, 0, math.MaxInt64)); ; {
		var rec record
		switch err := decoder.Decode(&rec); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return spillError(err)
		}
		if err := do(&rec); err != nil {
			return err
		}
	}
}

func (s *spill) close() (err error) {
	for i, f := range s.files {
		if s.files[i] = nil; f != nil {
			err = errors.Join(err, f.close())
		}
	}
	return err
}

func (f *spillFile) close() error {
	err := f.file.Close()
	if !f.removed {
		err = errors.Join(err, os.Remove(f.file.Name()))
	}
	return spillError(err)
}

func spillError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("keep rows in a temporary file: %w: set TMPDIR to a folder with room, or check only a sample", err)
}
