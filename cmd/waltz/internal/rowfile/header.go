package rowfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// header is the row of a CSV file that has the names of the columns.
type header struct {
	line   int
	text   string   // as the file has it, for messages
	names  []string // without the spaces around them
	quoted bool     // all names have quotes, so its writer may put them around every cell
}

const (
	separators = ",;\t|"
	titlesMax  = 200 // the header is among so many rows
)

var (
	// namedSeparator matches a first line that tells Excel the separator.
	namedSeparator = regexp.MustCompile(`^"?sep=(.)"?\r?\n`)
	// quotedCell matches a cell with quotes, which may continue in the next line. Its group is the separator before it.
	quotedCell = regexp.MustCompile(`(^|[` + separators + `]) *"(?:[^"]|"")*"?`)
)

// findHeader reads the text up to the end of its header. That is the line which the options name, or
// else the first row that has all their columns. The result is io.EOF if all rows are empty.
func (t *table) findHeader() error {
	var first string
	for titles := range titlesMax {
		line, err := t.filledLine()
		if errors.Is(err, io.EOF) && titles > 0 {
			break
		}
		if err != nil {
			return err
		}

		t.header = header{line: t.split.first, text: string(bytes.TrimSpace(line))}
		if t.o.HeaderLine != 0 && t.o.HeaderLine != t.header.line {
			continue
		}
		if found, err := t.readNames(line); found || err != nil {
			return err
		}
		if titles == 0 {
			first = t.header.text
			t.warn(fmt.Sprintf("line %d, %.40q, lacks one of --columns: the rows above the first one that has them all are left out", t.header.line, first))
		}
	}
	if t.o.HeaderLine != 0 {
		return fmt.Errorf("--header-line: line %d is not a header, or not among the first %d rows", t.o.HeaderLine, titlesMax)
	}
	return fmt.Errorf("--columns: none of the first %d rows has all these names. The first row is %.400q", titlesMax, first)
}

// filledLine begins the next row that is not empty. If a line names the separator, it completes the options.
func (t *table) filledLine() ([]byte, error) {
	for {
		line, err := t.split.begin()
		if err != nil {
			return nil, err
		}
		if named := namedSeparator.FindSubmatch(line); named != nil && t.split.line == 1 {
			t.o.Separator = cmp.Or(t.o.Separator, bytes.Runes(named[1])[0])
		} else if len(bytes.Trim(line, separators+string(t.o.Separator)+" \"\r\n")) > 0 {
			return line, nil
		}
	}
}

// readNames reads the row that begins with a line as the header. It returns false if the search for
// the columns must continue.
func (t *table) readNames(line []byte) (found bool, _ error) {
	h, s := &t.header, &t.split
	searching := t.o.Columns != nil && t.o.HeaderLine == 0
	kinds := t.separatorsIn(line)
	if t.o.tsv && t.o.Separator == 0 && !slices.Contains(kinds, '\t') {
		kinds = append(kinds, '\t')
	}
	if len(kinds) > 1 {
		if searching && !strings.Contains(strings.ToLower(h.text), strings.ToLower(t.o.Columns[0].Name)) {
			return false, nil
		}
		return false, h.orTitle(fmt.Errorf("line %d: the separator may be %q or %q: name it with --separator", h.line, kinds[0], kinds[1]))
	}
	s.separator = []byte(cmp.Or(string(kinds), string(cmp.Or(t.o.Separator, ','))))
	if err := s.split(line); err != nil {
		return false, h.orTitle(fmt.Errorf("%w. If %q is not the separator, give --separator", err, s.separator))
	}

	spaced := len(s.cells) > 1 && !s.tabs() && bytes.Count(s.raw, slices.Concat(s.separator, []byte(" "))) >= len(s.cells)-1
	for _, cell := range s.cells {
		if cell = strings.TrimSpace(withLF(cell)); spaced {
			cell = strings.Trim(cell, `"`)
		}
		h.names = append(h.names, cell)
	}
	if searching && slices.ContainsFunc(t.o.Columns, func(c Column) bool { return find(h.names, c.Name) < 0 }) {
		return false, nil
	}
	h.quoted = s.quotes && bytes.Count(s.raw, []byte(`"`)) >= 2*filled(s.cells)
	s.spaced, s.strict = spaced, !s.tabs()
	return true, nil
}

// separatorsIn returns the kinds of separator that a row has outside quotes. If the options have one, only that counts.
func (t *table) separatorsIn(row []byte) []rune {
	kinds := []rune(separators)
	if t.o.Separator != 0 {
		kinds = []rune{t.o.Separator}
	}
	if t.split.quotes {
		row = quotedCell.ReplaceAll(row, []byte("$1"))
	}
	return slices.DeleteFunc(kinds, func(r rune) bool { return !bytes.ContainsRune(row, r) })
}

// orTitle adds the remedy for a title to an error that a title can cause.
func (h *header) orTitle(err error) error {
	return fmt.Errorf("%w. If line %d, %.40q, is a title, give --header-line with the number of the header's line", err, h.line, h.text)
}

// filled returns how many cells have more than spaces.
func filled(cells []string) (n int) {
	for _, cell := range cells {
		if strings.TrimSpace(cell) != "" {
			n++
		}
	}
	return n
}

// find returns the index of a name, or -1. Letter case counts only if that decides.
func find(names []string, name string) int {
	if i := slices.Index(names, name); i >= 0 {
		return i
	}
	return slices.IndexFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}
