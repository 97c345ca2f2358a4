package berka

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// BadRow is a row that cannot be imported.
type BadRow struct {
	Line   int // line in the file, counted from 1
	Column int // in characters, counted from 1; 0: the whole line
	Err    error
}

func (b BadRow) Error() string {
	if b.Column == 0 {
		return fmt.Sprintf("line %d: %v", b.Line, b.Err)
	}
	return fmt.Sprintf("line %d, column %d: %v", b.Line, b.Column, b.Err)
}

// Unwrap returns Err.
func (b BadRow) Unwrap() error { return b.Err }

// Read reads a whole file. It returns the good rows in the order of the file, and the bad rows.
// If two rows have the same trans_id, the second one is bad. Read returns an error if it can't
// read the file, or if the file has another format.
//
// Editors and spreadsheets may have changed the form of the file. So Read accepts UTF-16, a byte
// order mark, other line ends, more or fewer quotes, spaces around fields, titles above the header,
// empty rows, and another separator. The header line tells the separator and the columns. Its names
// may have any letter case and any order, and only those that the ledger needs must be there.
func Read(r io.Reader) (rows []Row, bad []BadRow, err error) {
	f := newFields(r)
	if err := f.header(); err != nil {
		return nil, nil, err
	}
	seen := map[int64]int{}
	for {
		fields, err := f.next()
		if errors.Is(err, io.EOF) {
			return rows, bad, nil
		}
		wrong, is := errors.AsType[*BadRow](err)
		if err != nil && !is {
			return nil, nil, err
		}
		if is {
			bad = append(bad, *wrong)
			continue
		}
		row, field, err := parseRow(fields)
		if first, twice := seen[row.TransID]; err == nil && twice {
			field, err = 0, fmt.Errorf("trans_id %d is already in line %d", row.TransID, first)
		}
		if err != nil {
			bad = append(bad, BadRow{f.line, f.column(field), err})
			continue
		}
		row.Line = f.line
		seen[row.TransID] = f.line
		rows = append(rows, row)
	}
}

// lineBytesMax is the longest line. Without a limit, a file of another format could fill the
// memory.
const lineBytesMax = 1 << 16

var errLong = fmt.Errorf("the line is longer than %d bytes", lineBytesMax)

// fields reads a file line by line, and each line as CSV. A CSV reader for the whole file would
// lose rows: after a quote that is not closed, it reads the next lines as part of the field.
type fields struct {
	from *bufio.Reader
	csv  *csv.Reader // reads text
	text *strings.Reader
	now  string // the current line
	line int    // the number of the current line

	width   int      // the number of fields in the header
	places  []int    // where each of fieldNames is in a line, or -1
	ordered []string // the current line's fields, in the order of fieldNames
}

func newFields(r io.Reader) *fields {
	f := &fields{from: bufio.NewReaderSize(plainText(r), lineBytesMax), text: strings.NewReader(""), ordered: make([]string, len(fieldNames))}
	f.csv = csv.NewReader(f.text)
	f.csv.FieldsPerRecord, f.csv.ReuseRecord = -1, true
	return f
}

// next returns the fields of the next row that is not empty, in the order of fieldNames. They are
// valid until the next call. After the last line it returns io.EOF, and for a bad line a [*BadRow].
func (f *fields) next() ([]string, error) {
	for {
		err := f.read()
		switch {
		case errors.Is(err, errLong):
			return nil, &BadRow{Line: f.line, Err: err}
		case errors.Is(err, io.EOF):
			return nil, err
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", f.line, err)
		case strings.Trim(f.now, separators+`" `) == "":
			continue
		}
		found, err := f.split()
		if err != nil {
			return nil, err
		}
		if len(found) < f.width || strings.Join(found[f.width:], "") != "" {
			return nil, &BadRow{Line: f.line, Err: fmt.Errorf("%d fields, want %d", len(found), f.width)}
		}
		for i, at := range f.places {
			if f.ordered[i] = ""; at >= 0 {
				f.ordered[i] = strings.TrimSpace(found[at])
			}
		}
		return f.ordered, nil
	}
}

// split returns the fields of the current line.
func (f *fields) split() ([]string, error) {
	f.text.Reset(f.now + "\n")
	found, err := f.csv.Read()
	if wrong, is := errors.AsType[*csv.ParseError](err); is {
		return nil, &BadRow{f.line, f.characters(wrong.Column), errors.New("a quote is not closed, or is inside a field")}
	}
	return found, err
}

// column returns the column in which one of fieldNames begins in the line.
func (f *fields) column(field int) int {
	_, column := f.csv.FieldPos(f.places[field])
	return f.characters(column)
}

// characters converts a column in bytes to a column in characters.
func (f *fields) characters(column int) int {
	return utf8.RuneCountInString(f.now[:min(column-1, len(f.now))]) + 1
}

// read reads the next line, without its end. It returns io.EOF after the last line. If a line
// is too long, read skips it and returns errLong.
func (f *fields) read() error {
	text, err := f.from.ReadSlice('\n')
	if errors.Is(err, io.EOF) && len(text) == 0 {
		return io.EOF
	}
	f.line++
	long := false
	for errors.Is(err, bufio.ErrBufferFull) {
		long = true
		_, err = f.from.ReadSlice('\n')
	}
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case long:
		return errLong
	}
	f.now = strings.TrimSuffix(string(text), "\n")
	return nil
}
