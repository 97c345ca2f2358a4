package rowfile

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// mayBeTitle reports whether the header has a single name, which the user has not confirmed. An empty
// cell before a name is the column of row labels that pandas and R write.
func (t *table) mayBeTitle() bool {
	names := t.header.names
	return t.o.HeaderLine == 0 && filled(names) == 1 && (len(names) != 2 || names[0] != "")
}

// unconfirmed returns the error about a header that may be a title.
func (h *header) unconfirmed(why string) error {
	return h.orTitle(fmt.Errorf("%s: if line %d is the header, give --header-line %[2]d", why, h.line))
}

// belowRows is how many rows tell whether the one above them is data.
const belowRows = 20

// wordAboveValues returns a word of the current row if that has only words, while the rows below it have
// mostly numbers or dates in the word's column. Then the row is the real header, or has units. Otherwise
// the result is "". In a followed file, only the rows that have come count.
func (t *table) wordAboveValues() string {
	if slices.ContainsFunc(t.cells, isValue) {
		return ""
	}
	size := bufferBytes
	if t.followed {
		size = t.split.from.Buffered()
	}
	text, _ := t.split.from.Peek(size) // an error comes again when the rows are read
	below := t.split
	below.from, below.splitRow = bufio.NewReader(bytes.NewReader(text)), splitRow{}

	lead := make([]int, len(t.cells)) // of the values over the other cells
	for n := 0; n < belowRows && below.next() == nil; n++ {
		for i, cell := range below.cells[:min(len(below.cells), len(lead))] {
			if isValue(cell) {
				lead[i]++
			} else if strings.TrimSpace(cell) != "" {
				lead[i]--
			}
		}
	}
	for i, cell := range t.cells {
		if lead[i] > 0 && strings.TrimSpace(cell) != "" {
			return cell
		}
	}
	return ""
}

// checkFirstRow marks the first row as ambiguous if it may be the real header, or have units.
func (t *table) checkFirstRow(row *Row) {
	if t.single && t.o.Columns == nil && row.Line > t.header.line+1 {
		row.Ambiguous = t.header.unconfirmed("the first row has only one name, and an empty line below it")
	}

	word := t.wordAboveValues()
	if word == "" {
		return
	}
	why := fmt.Sprintf("line %d has %.40q above numbers or dates. If it has units, give --skip-rows 1", row.Line, word)
	if t.o.HeaderLine != 0 {
		t.warn(why)
		return
	}
	row.Ambiguous = t.header.orTitle(fmt.Errorf("%s. If it is data, give --header-line %d", why, t.header.line))
}

func isValue(cell string) bool { return looksLikeValue.MatchString(strings.TrimSpace(cell)) }
