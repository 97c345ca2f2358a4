package rowfile

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/text/textfile"
)

// header is the row of a CSV file that has the names of the columns.
type header struct {
	separator rune
	names     []string // without the spaces around them
	spaced    bool     // a space follows each separator
	line      int
	end       int  // offset of what follows it
	titles    int  // rows above it that are not empty
	rows      int  // rows of the sample that have as many cells, with itself
	quoted    bool // all names have quotes, so its writer may put them around every cell

	ambiguous error // the text can also be read in another way

	below     [][]string // the first rows after it
	belowLine int        // the line of the first one
}

const (
	separators = ",;\t|"
	sampleRows = 200 // the header is among them
	belowRows  = 20  // so many tell whether the first is data
)

// namedSeparator matches a first line that tells Excel the separator.
var namedSeparator = regexp.MustCompile(`^"?sep=(.)"?\r?\n`)

// findHeader finds the separator and the header in the beginning of a text. The separator is the one
// that gives the most rows as many cells as the header has.
func findHeader(sample []byte, o Options) (header, error) {
	if len(bytes.Trim(sample, separators+" \"\r\n")) == 0 {
		return header{}, io.EOF
	}
	if before, _, found := bytes.Cut(sample, []byte{0}); found {
		return header{}, fmt.Errorf("line %d has a NUL byte, so this is not a text file: want JSON Lines or CSV", bytes.Count(before, []byte("\n"))+1)
	}
	candidates := separators
	if named := namedSeparator.FindSubmatch(sample); named != nil {
		candidates = string(named[1])
		sample = slices.Concat(bytes.Repeat([]byte(" "), len(named[0])-1), sample[len(named[0])-1:]) // an empty line
	}
	if o.Separator != 0 {
		candidates = string(o.Separator)
	}
	if o.tsv && candidates == separators && headerFor(sample, '\t', o, 2).rows > 1 {
		candidates = "\t"
	}
	var found []header
	for _, separator := range candidates {
		if h := headerFor(sample, separator, o, 2); h.rows > 0 {
			found = append(found, h)
		}
	}
	slices.SortStableFunc(found, func(a, b header) int { return b.fit() - a.fit() })
	single := headerFor(sample, []rune(candidates)[0], o, 1)
	if len(found) > 0 && candidates == separators && o.Columns == nil {
		found[0].ambiguous = otherReading(found, single, o)
	}
	switch {
	case len(found) > 1 && found[0].fit() == found[1].fit():
		return header{}, errSeparators(found[0].separator, found[1].separator)
	case len(found) > 0 && (found[0].titles == 0 || found[0].rows > 1 || single.endsWith(found[0].separator)):
		return found[0], nil
	case len(found) > 0 && o.Growing && found[0].titles == 1 && found[0].end >= len(wholeLines(sample)): // its rows are still to come
		return found[0], nil
	case single.rows > 0:
		return single, nil
	}
	return header{}, noHeader(sample, candidates, o)
}

// endsWith reports whether the last name ends with a character, as a title does with the separator.
func (h header) endsWith(r rune) bool {
	return len(h.names) > 0 && (strings.HasSuffix(h.names[len(h.names)-1], string(r)) || len(h.names) > 1 && h.separator == r)
}

// fit is higher for a header that explains more rows, then for tabs, which are no punctuation, and then for more cells.
func (h header) fit() int {
	weight := 2 * h.rows
	if h.separator == '\t' && !strings.HasSuffix(h.names[0], ",") {
		weight++
	}
	return weight*textfile.BufferBytes + len(h.names)
}

// headerFor returns the first row with the wanted columns and with some cells that are not empty. The
// rows above it are titles. If there is no such row, the result is the zero value.
func headerFor(sample []byte, separator rune, o Options, filledMin int) (h header) {
	if o.Quotes == QuotesNone { // encoding/csv can't ignore quotes, and the sample has no NUL
		sample = bytes.ReplaceAll(sample, []byte(`"`), []byte{0})
	}
	r := csv.NewReader(bytes.NewReader(sample))
	r.Comma, r.FieldsPerRecord, r.LazyQuotes = separator, -1, true
	titles := 0
	for range sampleRows {
		start := r.InputOffset()
		cells, err := r.Read()
		if err != nil {
			break
		}
		line, _ := r.FieldPos(0)
		switch n := filled(cells); {
		case n == 0:
		case h.rows == 0 && o.HeaderLine != 0 && line != o.HeaderLine:
		case h.rows > 0:
			if len(h.below) < belowRows {
				h.below = append(h.below, cells)
				h.belowLine = cmp.Or(h.belowLine, line)
			}
			if len(cells) == len(h.names) || len(cells) >= width(h.names) && width(cells) <= width(h.names) {
				h.rows++
			}
		default:
			row := sample[start:r.InputOffset()]
			names, spaced := namesOf(row, cells, separator)
			numbered := len(cells) == 2 && names[0] == "" // the first column has row labels, and no name
			if (n >= filledMin || numbered) && missing(names, o.Columns) == "" {
				h = header{separator: separator, names: names, spaced: spaced, line: line, end: int(r.InputOffset()), titles: titles, rows: 1}
				h.quoted = bytes.Count(row, []byte(`"`)) >= 2*n
			}
			titles++
		}
	}
	return h
}

// namesOf returns the cells of a row as names, and whether a space follows each separator.
func namesOf(row []byte, cells []string, separator rune) (names []string, spaced bool) {
	spaced = len(cells) > 1 && separator != '\t' && bytes.Count(row, []byte(string(separator)+" ")) >= len(cells)-1
	for _, cell := range cells {
		if cell = strings.TrimSpace(cell); spaced {
			cell = strings.Trim(cell, `"`)
		}
		names = append(names, strings.ReplaceAll(cell, "\x00", `"`))
	}
	return names, spaced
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

// width returns the number of cells, without the empty ones at the end.
func width(cells []string) int {
	for len(cells) > 0 && strings.TrimSpace(cells[len(cells)-1]) == "" {
		cells = cells[:len(cells)-1]
	}
	return len(cells)
}

// find returns the index of a name, or -1. Letter case counts only if that decides.
func find(names []string, name string) int {
	if i := slices.Index(names, name); i >= 0 {
		return i
	}
	return slices.IndexFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}

// missing returns the first wanted column that is not among the names, or "".
func missing(names []string, wanted []Column) string {
	for _, c := range wanted {
		if find(names, c.Name) < 0 {
			return c.Name
		}
	}
	return ""
}

// noHeader says why no row can be the header.
func noHeader(sample []byte, candidates string, o Options) error {
	wanted := o.Columns
	o.Columns = nil
	var best header
	for _, separator := range candidates {
		if h := headerFor(sample, separator, o, 2); h.fit() > best.fit() {
			best = h
		}
	}
	if name := missing(best.names, wanted); best.rows > 0 && name != "" {
		return fmt.Errorf("--columns: there is no column %q: line %d has %.40q", name, best.line, best.names[:min(len(best.names), 30)])
	}
	if o.HeaderLine != 0 {
		return fmt.Errorf("--header-line: line %d is not a header, or not among the first %d rows", o.HeaderLine, sampleRows)
	}
	if wanted != nil {
		return fmt.Errorf("--columns: none of the first %d rows is a header with these names", sampleRows)
	}
	return fmt.Errorf("none of the first %d rows is a header with the names of the columns", sampleRows)
}
