package berka

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// separators has the separators that spreadsheets write.
const separators = ";,\t|"

// neededNames has the columns without which a row can't be imported.
var neededNames = []string{"trans_id", "account_id", "date", "type", "amount"}

// titleLinesMax is how many lines may be above the header.
const titleLinesMax = 100

// header reads up to the header, and finds the separator and the columns.
func (f *fields) header() error {
	wrong := fmt.Errorf("line 1: not the header of a transaction file, want %s", strings.Join(fieldNames, ";"))
	for f.line <= titleLinesMax {
		switch err := f.read(); {
		case errors.Is(err, io.EOF) && f.line == 0:
			return errors.New("file is empty: want a header line and rows")
		case errors.Is(err, io.EOF):
			return wrong
		case err != nil:
			return fmt.Errorf("line %d: %w", f.line, err)
		}
		for _, f.csv.Comma = range separators {
			f.csv.TrimLeadingSpace = f.csv.Comma != '\t' && strings.Contains(f.now, string(f.csv.Comma)+" ")
			names, _ := f.split() // a title need not be CSV
			for i, name := range names {
				names[i] = strings.Join(strings.Fields(strings.ToLower(name)), "_")
			}
			if slices.Contains(names, neededNames[0]) || slices.Contains(names, neededNames[1]) {
				return f.columns(names)
			}
			if len(names) >= len(neededNames) && slices.ContainsFunc(types, func(t string) bool { return slices.Contains(names, strings.ToLower(t)) }) {
				return wrong // this is a row, which must not be left out as a title
			}
		}
	}
	return wrong
}

// columns notes where the fields are in a line.
func (f *fields) columns(names []string) error {
	for f.width = len(names); names[f.width-1] == ""; {
		f.width--
	}
	for _, name := range fieldNames {
		at := slices.Index(names, name)
		if at < 0 && slices.Contains(neededNames, name) {
			return fmt.Errorf("line %d: the header has no column %s, want at least %s", f.line, name, strings.Join(neededNames, ", "))
		}
		if slices.Contains(names[at+1:], name) {
			return fmt.Errorf("line %d: the header has two columns %s", f.line, name)
		}
		f.places = append(f.places, at)
	}
	return nil
}

// plainText returns the text of a file in UTF-8, without a byte order mark, and with \n for each
// line end.
func plainText(r io.Reader) io.Reader {
	return &lineEnds{from: transform.NewReader(r, unicode.BOMOverride(transform.Nop))}
}

// lineEnds replaces \r and \r\n by \n.
type lineEnds struct {
	from io.Reader
	last byte
}

func (l *lineEnds) Read(p []byte) (int, error) {
	n, err := l.from.Read(p)
	kept := p[:0]
	for _, b := range p[:n] {
		if b == '\r' {
			kept = append(kept, '\n')
		} else if b != '\n' || l.last != '\r' {
			kept = append(kept, b)
		}
		l.last = b
	}
	return len(kept), err
}
