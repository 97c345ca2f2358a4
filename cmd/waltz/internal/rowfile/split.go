package rowfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode"

	"github.com/waltz-log/waltz/internal/text/textfile"
)

// What quotes mean in CSV.
const (
	QuotesCSV  = "csv"  // they enclose a cell
	QuotesNone = "none" // they are data
)

// splitter splits CSV into cells. Unlike encoding/csv, it tells which cells have quotes, keeps the
// line ends in them, and never reads beyond the row.
type splitter struct {
	lineReader
	separator []byte
	spaced    bool // spaces before a cell are skipped
	quotes    bool // a quote at the beginning of a cell opens it
	strict    bool // a quote inside a cell is a mistake
	growing   bool // a row without a line end is unfinished
	splitRow
}

// splitRow is the last row that a splitter has read.
type splitRow struct {
	first   int    // the line in which it begins
	raw     []byte // its lines
	cells   []string
	quoted  []bool
	aligned bool // it has several lines, and each has as many separators as the first

	separators int // in its first line
	text       []byte
	ends       []int // of the cells in text
}

// next reads the next row. An empty line has one empty cell.
func (s *splitter) next() error {
	line, err := s.begin()
	if err != nil {
		return err
	}
	return s.split(line)
}

// begin reads the first line of the next row.
func (s *splitter) begin() ([]byte, error) {
	s.first, s.raw, s.aligned = s.line+1, s.raw[:0], false
	s.text, s.ends, s.cells, s.quoted = s.text[:0], s.ends[:0], s.cells[:0], s.quoted[:0]
	return s.nextLine()
}

// split reads the cells of the row that begins with a line.
func (s *splitter) split(rest []byte) (err error) {
	s.separators = bytes.Count(rest, s.separator)
	for more := true; more; {
		if s.spaced {
			rest = bytes.TrimLeftFunc(rest, unicode.IsSpace)
		}
		quoted := s.quotes && len(rest) > 0 && rest[0] == '"'
		if quoted {
			rest, more, err = s.quotedCell(rest[1:])
		} else {
			rest, more, err = s.plainCell(rest)
		}
		if err != nil {
			return err
		}
		s.ends = append(s.ends, len(s.text))
		s.quoted = append(s.quoted, quoted)
	}
	text, begin := string(s.text), 0
	for _, end := range s.ends {
		s.cells = append(s.cells, text[begin:end])
		begin = end
	}
	return nil
}

// nextLine returns the next line of the row. It limits the row, so that an open quote can't fill the memory.
func (s *splitter) nextLine() ([]byte, error) {
	line, err := s.read()
	s.raw = append(s.raw, line...)
	switch {
	case errors.Is(err, errLongLine) || len(s.raw) > s.lineMax+bufferBytes:
		return nil, fmt.Errorf("line %d: the row has more than %d bytes, which is more than the log takes: is a quote not closed?", s.first, s.lineMax)
	case err == nil && s.growing && line[len(line)-1] != '\n' && (s.line > s.first || len(bytes.TrimSpace(line)) > 0):
		return nil, &UnfinishedError{s.first}
	case err != nil:
		return nil, err
	}
	if err := textfile.CheckLine(line); err != nil {
		return nil, &BadRowError{s.line, err}
	}
	return line, nil
}

func (s *splitter) tabs() bool { return s.separator[0] == '\t' }

func withoutLineEnd(line []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
}

// plainCell reads a cell without quotes around it. It returns the rest of the line, and whether a cell follows.
func (s *splitter) plainCell(line []byte) (rest []byte, more bool, _ error) {
	cell, rest, more := bytes.Cut(line, s.separator)
	if !more {
		cell = withoutLineEnd(cell)
	}
	if s.quotes && s.strict && bytes.IndexByte(cell, '"') >= 0 {
		return nil, false, &BadRowError{s.line, errors.New(`a quote is inside a cell: put quotes around the cell, and write "" for the quote. ` + adviceNoQuotes)}
	}
	s.text = append(s.text, cell...)
	return rest, more, nil
}

const adviceNoQuotes = "If all quotes in the file are data, give --quotes " + QuotesNone

// quotedCell is plainCell for a cell whose opening quote has been read.
func (s *splitter) quotedCell(line []byte) (rest []byte, more bool, err error) {
	for {
		part, rest, found := bytes.Cut(line, []byte(`"`))
		s.text = append(s.text, part...)
		switch {
		case !found:
			if line, err = s.nextLine(); errors.Is(err, io.EOF) {
				return nil, false, s.openQuote()
			} else if err != nil {
				return nil, false, err
			}
			s.aligned = (s.aligned || s.line == s.first+1) && bytes.Count(line, s.separator) == s.separators
		case bytes.HasPrefix(rest, []byte(`"`)):
			s.text = append(s.text, '"')
			line = rest[1:]
		case bytes.HasPrefix(rest, s.separator):
			return rest[len(s.separator):], true, nil
		case len(withoutLineEnd(rest)) == 0:
			return nil, false, nil
		default:
			return nil, false, s.openQuote()
		}
	}
}

func (s *splitter) openQuote() error {
	return &BadRowError{s.first, errors.New(`a quote is not closed, or more follows it: write "" for a quote inside a cell. ` + adviceNoQuotes)}
}
