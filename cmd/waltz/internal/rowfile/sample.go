package rowfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/text/textfile"
)

// readHeader finds the header of a text, and consumes nothing. In a followed text it waits until a
// row confirms the header.
func readHeader(text *bufio.Reader, o Options, followed bool, warn func(string)) (header, error) {
	tried, warned := 0, false
	sample, err := textfile.PeekUntil(text, func(head []byte) bool {
		if head = wholeLines(head); !followed || len(head) == tried {
			return false
		}
		tried = len(head)
		h, err := findHeader(head, o)
		if err == nil && h.rows > 1 && !h.mayBeTitle(o) {
			return true
		}
		lines := bytes.Count(head, []byte("\n"))
		if lines > 2 && !warned {
			warned = true
			warn("waiting for a header and a row that fits it: if they are there, give --separator and --header-line")
		}
		return lines >= sampleRows
	})
	ended := errors.Is(err, io.EOF)
	if err != nil && !ended {
		return header{}, err
	}
	whole := wholeLines(sample)
	if followed && !ended && len(whole) > 0 {
		sample = whole
	}
	h, err := findHeader(sample, o)
	// Half a header may lack columns, or have half a name.
	if o.Growing && ended && len(bytes.TrimSpace(sample[len(whole):])) > 0 && (len(whole) == 0 || err == nil && h.end > len(whole)) {
		return header{}, &UnfinishedError{bytes.Count(whole, []byte("\n")) + 1}
	}
	if err == nil && followed && h.mayBeTitle(o) {
		return header{}, fmt.Errorf("line %d has one cell, so it may be a title: if it is the header, give --header-line %[1]d", h.line)
	}
	return h, err
}

// mayBeTitle reports whether the header has a single name, which the user has not confirmed.
func (h header) mayBeTitle(o Options) bool {
	return len(h.names) == 1 && o.Columns == nil && o.HeaderLine == 0
}

func wholeLines(text []byte) []byte { return text[:bytes.LastIndexByte(text, '\n')+1] }

// doubt returns a warning if the row below the header has words wherever the rows after it have numbers
// or dates. Then it is the real header below a title, or it has units. Otherwise doubt returns "".
func (h header) doubt(o Options) string {
	if len(h.below) < 2 || o.SkipRows > 0 {
		return ""
	}
	first := h.below[0]
	if slices.ContainsFunc(first, isValue) {
		return ""
	}
	for i, cell := range first {
		values, others := 0, 0
		for _, row := range h.below[1:] {
			switch {
			case i >= len(row) || strings.TrimSpace(row[i]) == "":
			case isValue(row[i]):
				values++
			default:
				others++
			}
		}
		if strings.TrimSpace(cell) != "" && values > others {
			return fmt.Sprintf("line %d is read as data, but has %.40q above numbers or dates. "+
				"If it is the header, give --header-line %[1]d. If it has units, give --skip-rows 1", h.belowLine, cell)
		}
	}
	return ""
}
