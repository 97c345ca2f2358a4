package rowfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// table reads CSV. A row's data is a JSON object with a member for each column.
type table struct {
	o       Options
	warn    func(string)
	header  header
	columns []column // in the order of the members
	width   int      // a row has at least so many cells; those after them are empty
	split   splitter

	single    bool // the header may be a title
	followed  bool // more text may come
	emptyText bool // "" is the empty string
	rows      int  // below the header so far, with the skipped ones
	warned    struct{ emptyRow, quotes bool }

	cells      []string // of the last row
	data, past []byte   // its data, and the data of its Identity
}

func newTable(text lineReader, o Options, followed bool, warn func(string)) (*table, error) {
	t := &table{o: o, warn: warn, followed: followed}
	t.split = splitter{lineReader: text, quotes: o.Quotes != QuotesNone, growing: o.Growing}
	if err := t.findHeader(); err != nil {
		return nil, err
	}

	// Only later rows can show that a single name is a title, and a follower can't wait for those.
	h := &t.header
	if t.single = t.mayBeTitle(); t.single && (len(h.names) > 1 || followed && o.Columns == nil) {
		return nil, h.unconfirmed("the first row has only one name")
	}
	if err := t.chooseColumns(); err != nil {
		return nil, h.orTitle(fmt.Errorf("line %d: %w", h.line, err))
	}
	t.emptyText = o.QuotedEmpty == Text || o.QuotedEmpty == "" && !h.quoted
	return t, nil
}

// chooseColumns makes the columns: first those of the options, then the others.
func (t *table) chooseColumns() error {
	names := t.header.names
	wanted := []string{t.o.KindField, t.o.KeyField, t.o.PartitionField, t.o.PartitionBy}
	for _, c := range t.o.Columns {
		t.columns = append(t.columns, newColumn(c, find(names, c.Name)))
		wanted = append(wanted, c.Name)
	}
	for i, name := range names {
		switch {
		case name == "" && t.width == 0: // such as the row numbers that pandas and R write
			t.columns = append(t.columns, newColumn(Column{Name: fmt.Sprint("column_", i+1)}, i))
			t.columns[len(t.columns)-1].unnamed = true
			continue
		case name == "":
			continue
		case slices.Index(names, name) < i:
			return fmt.Errorf("two columns have the name %.40q", name)
		case t.o.Columns == nil && t.o.HeaderLine == 0 && looksLikeValue.MatchString(name):
			return fmt.Errorf("%.40q is not the name of a column: add a header, or confirm this one by naming a column with --columns", name)
		}
		if t.width = i + 1; !slices.ContainsFunc(t.columns, func(c column) bool { return c.cell == i }) {
			t.columns = append(t.columns, newColumn(Column{Name: name}, i))
		}
	}
	for _, name := range wanted {
		if name != "" && find(names, name) < 0 {
			return fmt.Errorf("there is no column %q: the header has %.40q", name, names[:min(len(names), 30)])
		}
	}
	return nil
}

func (t *table) next(row *Row) (err error) {
	if err = t.read(); err != nil {
		return err
	}
	row.Line = t.split.first
	if err = t.check(); err == nil {
		err = t.encode(row)
	}
	if err != nil {
		return &BadRowError{row.Line, err}
	}
	if t.rows == 1 {
		t.checkFirstRow(row)
	}
	t.checkQuotes(row)
	return nil
}

// read reads the cells of the next row that has data.
func (t *table) read() error {
	for {
		err := t.split.next()
		t.cells = t.split.cells
		_, bad := errors.AsType[*BadRowError](err)
		switch empty := filled(t.cells) == 0; {
		case t.single && (bad || !empty) && len(t.separatorsIn(t.split.raw)) > 0:
			return t.header.unconfirmed(fmt.Sprintf("the first row has only one name, but line %d has a separator", t.split.first))
		case err != nil:
			return err
		case empty && t.emptyText && !t.warned.emptyRow && slices.Contains(t.split.quoted, true):
			t.warned.emptyRow = true
			t.warn(fmt.Sprintf("line %d has only empty strings: such rows are skipped", t.split.first))
		case empty:
		default:
			if t.rows++; t.rows > t.o.SkipRows {
				return nil
			}
		}
	}
}

// checkQuotes looks for a quote that is data, and has swallowed the rows after it. Many programs
// write files with tabs without quoting.
func (t *table) checkQuotes(row *Row) {
	s := &t.split
	swallows := func(cell string) bool { return strings.Contains(cell, "\n") && strings.Contains(cell, "\t") }
	if s.line == s.first || !s.tabs() || t.o.Quotes != "" || !slices.ContainsFunc(t.cells, swallows) {
		return
	}
	doubt := fmt.Errorf("lines %d to %d are one row if their quotes enclose a cell, and several if the quotes are data: give --quotes %s or --quotes %s",
		s.first, s.line, QuotesCSV, QuotesNone)
	if s.aligned {
		row.Ambiguous = doubt
	} else if !t.warned.quotes {
		t.warned.quotes = true
		t.warn(doubt.Error())
	}
}

// check returns an error if the cells don't fit the header.
func (t *table) check() error {
	h := &t.header
	if len(t.cells) < t.width || filled(t.cells[t.width:]) > 0 {
		return h.orTitle(fmt.Errorf("want %d cells with %q between them, as in the header, not %d", t.width, t.split.separator, len(t.cells)))
	}
	again := true
	for i, cell := range t.cells[:t.width] {
		again = again && strings.TrimSpace(cell) == h.names[i]
		if h.names[i] == "" && strings.TrimSpace(cell) != "" && filled(h.names[:i]) > 0 {
			return h.orTitle(fmt.Errorf("column %d has a value, but no name in the header", i+1))
		}
	}
	if again && t.width > 1 {
		return errors.New("this is the header again: remove it")
	}
	return nil
}

// encode sets the data of a row, and its hashes.
func (t *table) encode(row *Row) (err error) {
	if t.data, err = t.appendObject(t.data[:0], false); err != nil {
		return err
	}
	row.Data = t.data
	differs := false // from the data of its identity
	for i := range t.columns {
		c := &t.columns[i]
		cell := t.cells[c.cell]
		if c.unnamed && cell == "" {
			continue
		}
		if t.split.quoted[c.cell] {
			plain := withLF(cell)
			differs = differs || cell == "" || plain != cell
			cell = plain
		}
		row.Content += xxh3.HashStringSeed(cell, c.seed) // a sum, so that the order of columns does not count
		if doubt := c.doubt(cell); doubt != "" {
			t.warn(fmt.Sprintf("line %d: %s", row.Line, doubt))
		}
	}
	if !differs {
		row.Identity.Data = xxh3.Hash(t.data)
		return nil
	}
	t.past, err = t.appendObject(t.past[:0], true)
	row.Identity.Data = xxh3.Hash(t.past)
	return err
}

func withLF(cell string) string { return strings.ReplaceAll(cell, "\r\n", "\n") }

// appendObject appends the last row as JSON: its data, or that of its [Identity].
func (t *table) appendObject(b []byte, identity bool) (_ []byte, err error) {
	b = append(b, '{')
	for i := range t.columns {
		c := &t.columns[i]
		cell := t.cells[c.cell]
		if c.unnamed && cell == "" {
			continue
		}
		if identity {
			cell = withLF(cell)
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		emptyText := t.emptyText && t.split.quoted[c.cell] && !identity
		if b, err = c.appendValue(append(b, c.member...), cell, emptyText, t.o.DecimalComma); err != nil {
			return nil, fmt.Errorf("column %.40q: %w", c.Name, err)
		}
	}
	return append(b, '}'), nil
}

func (t *table) field(_ *Row, name string) (string, error) {
	return strings.TrimSpace(withLF(t.cells[find(t.header.names, name)])), nil
}
