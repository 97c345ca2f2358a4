package rowfile

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/textfile"
)

// table reads CSV. A row's data is a JSON object with a member for each column.
type table struct {
	o       Options
	warn    func(string)
	header  header
	columns []column // in the order of the members
	width   int      // a row has at least so many cells; those after them are empty
	before  int      // lines before the first one of csv

	csv     *csv.Reader
	limit   *io.LimitedReader // ends a row that is too long, so that an open quote can't fill the memory
	lineMax int

	cells []string // of the last row
	data  []byte
}

func newTable(text *bufio.Reader, o Options, lineMax int, warn func(string)) (*table, error) {
	h, err := findHeader(text, o)
	if err != nil {
		return nil, err
	}
	t := &table{o: o, warn: warn, header: h, lineMax: lineMax, limit: &io.LimitedReader{R: text}}
	if err := t.chooseColumns(); err != nil {
		return nil, fmt.Errorf("line %d: %w", h.line, err)
	}
	if h.titles > 0 {
		warn(fmt.Sprintf("line %d is taken for the header, and what is above it is left out", h.line))
	}
	read, _ := text.Peek(h.end) // findHeader has seen these bytes
	t.before = bytes.Count(read, []byte("\n"))
	_, err = text.Discard(h.end)
	t.csv = csv.NewReader(t.limit)
	t.csv.Comma, t.csv.FieldsPerRecord, t.csv.ReuseRecord, t.csv.TrimLeadingSpace = h.separator, -1, true, h.spaced
	return t, err
}

// chooseColumns makes the columns: first those of the options, then the others.
func (t *table) chooseColumns() error {
	names := t.header.names
	for _, c := range t.o.Columns {
		t.columns = append(t.columns, newColumn(c, find(names, c.Name)))
	}
	for i, name := range names {
		switch {
		case name == "" && t.width == 0: // such as the row numbers that pandas and R write
			t.columns = append(t.columns, newColumn(Column{Name: fmt.Sprint("column_", i+1)}, i))
			t.columns[len(t.columns)-1].unnamed = true
			continue
		case name == "":
			continue
		case !utf8.ValidString(name):
			return errors.New(textfile.NotUTF8)
		case slices.Index(names, name) < i:
			return fmt.Errorf("two columns have the name %.40q", name)
		case t.o.Columns == nil && looksLikeValue.MatchString(name):
			return fmt.Errorf("%.40q is not the name of a column: add a header, or confirm this one by naming a column with --columns", name)
		}
		if t.width = i + 1; !slices.ContainsFunc(t.columns, func(c column) bool { return c.cell == i }) {
			t.columns = append(t.columns, newColumn(Column{Name: name}, i))
		}
	}
	for _, name := range []string{t.o.KindField, t.o.KeyField, t.o.PartitionField, t.o.PartitionBy} {
		if name != "" && find(names, name) < 0 {
			return fmt.Errorf("there is no column %q: the header has %.40q", name, names[:min(len(names), 30)])
		}
	}
	return nil
}

func (t *table) next(row *Row) (err error) {
	for t.cells = nil; filled(t.cells) == 0; {
		if t.cells, err = t.read(); err != nil {
			return err
		}
	}
	line, _ := t.csv.FieldPos(0)
	row.Line = t.before + line
	if err = t.check(); err == nil {
		err = t.encode(row)
	}
	if err != nil {
		return &BadRowError{row.Line, err}
	}
	return nil
}

func (t *table) read() ([]string, error) {
	t.limit.N = int64(t.lineMax + textfile.BufferBytes)
	cells, err := t.csv.Read()
	wrong, malformed := errors.AsType[*csv.ParseError](err)
	switch {
	case t.limit.N == 0:
		line := 1
		if malformed {
			line = wrong.StartLine
		} else if err == nil {
			line, _ = t.csv.FieldPos(0)
		}
		return nil, fmt.Errorf("line %d: the row has more than %d bytes, which is more than the log takes: is a quote not closed?", t.before+line, t.lineMax)
	case errors.Is(err, csv.ErrBareQuote):
		return nil, &BadRowError{t.before + wrong.Line, errors.New(`a quote is inside a cell: put quotes around the cell, and write "" for the quote`)}
	case malformed:
		return nil, &BadRowError{t.before + wrong.StartLine, errors.New(`a quote is not closed, or more follows it: write "" for a quote inside a cell`)}
	}
	return cells, err
}

// check returns an error if the cells don't fit the header.
func (t *table) check() error {
	h := &t.header
	if len(t.cells) < t.width || filled(t.cells[t.width:]) > 0 {
		return fmt.Errorf("want %d cells with %q between them, as in the header, not %d. If line %d is not the header, name a column with --columns",
			t.width, h.separator, len(t.cells), h.line)
	}
	again := true
	for i, cell := range t.cells[:t.width] {
		if !utf8.ValidString(cell) {
			return errors.New(textfile.NotUTF8)
		}
		again = again && strings.TrimSpace(strings.TrimPrefix(cell, "\ufeff")) == h.names[i]
		if h.names[i] == "" && strings.TrimSpace(cell) != "" && filled(h.names[:i]) > 0 {
			return fmt.Errorf("column %d has a value, but no name in line %d", i+1, h.line)
		}
	}
	if again && t.width > 1 {
		return errors.New("this is the header again: remove it")
	}
	return nil
}

// encode sets the data and the content of a row.
func (t *table) encode(row *Row) (err error) {
	b := append(t.data[:0], '{')
	for i := range t.columns {
		c := &t.columns[i]
		cell := t.cells[c.cell]
		if c.unnamed && cell == "" {
			continue
		}
		row.Content += xxh3.HashStringSeed(cell, c.seed) // a sum, so that the order of columns does not count
		if len(b) > 1 {
			b = append(b, ',')
		}
		if b, err = c.appendValue(append(b, c.member...), cell, t.o.DecimalComma); err != nil {
			return fmt.Errorf("column %.40q: %w", c.Name, err)
		}
		if doubt := c.doubt(cell); doubt != "" {
			t.warn(fmt.Sprintf("line %d: %s", row.Line, doubt))
		}
	}
	t.data = append(b, '}')
	row.Data = t.data
	return nil
}

func (t *table) field(_ *Row, name string) (string, error) {
	return strings.TrimSpace(t.cells[find(t.header.names, name)]), nil
}
