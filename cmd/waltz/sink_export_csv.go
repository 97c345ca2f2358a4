package main

import (
	"bufio"
	"context"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks"
)

func exportCSV(ctx context.Context, cmd *invocation, s *sinks.Sink, table string, spreadsheet bool) error {
	out := exactOutput(cmd.stdout)
	if spreadsheet {
		out = cmd.stdout
	}
	w := &csvWriter{out: bufio.NewWriter(out), spreadsheet: spreadsheet}
	err := s.Each(ctx, table, w.header, w.row)
	if flushed := w.out.Flush(); err == nil {
		err = flushed
	}
	if w.formulas > 0 && !spreadsheet {
		warnf(cmd, "a spreadsheet would take %s for formulas, the first in %s: add --spreadsheet to keep them text",
			counted(w.formulas, "cell"), w.firstFormula)
	}
	return err
}

// csvWriter writes rows as CSV. As in PostgreSQL, null is an empty field, and the empty text is "".
// encoding/csv can't tell them apart.
type csvWriter struct {
	out         *bufio.Writer
	spreadsheet bool
	columns     []string
	rows        int // so far, with the header

	formulas     int // number of cells that a spreadsheet would take for formulas
	firstFormula string
}

func (w *csvWriter) header(columns []string) error {
	w.columns = columns
	cells := xslices.Map(columns, func(name string) sinks.Cell { return sinks.Cell{Text: name} })
	if w.spreadsheet {
		if _, err := w.out.WriteRune('\ufeff'); err != nil { // without it, Excel does not read UTF-8
			return err
		}
	}
	return w.row(cells)
}

func (w *csvWriter) row(cells []sinks.Cell) error {
	w.rows++
	line := w.out.AvailableBuffer()
	for i, c := range cells {
		if i > 0 {
			line = append(line, ',')
		}
		if !c.Null {
			line = append(line, w.field(i, c.Text)...)
		}
	}
	_, err := w.out.Write(append(line, '\n'))
	return err
}

// field returns the text of a column as it is written.
func (w *csvWriter) field(column int, text string) string {
	formula := isFormula(text)
	if formula {
		if w.formulas++; w.formulas == 1 {
			w.firstFormula = fmt.Sprintf("row %d, column %s", w.rows, w.columns[column])
		}
	}
	special := ",\"\r\n"
	if w.spreadsheet {
		special += ";\t" // in some countries, spreadsheets split there
		if text = strings.ReplaceAll(text, "\r\n", "\n"); formula || lossyDigits.MatchString(text) {
			text = "'" + text
		}
	}
	first, _ := utf8.DecodeRuneInString(text)
	if text == "" || text == `\.` || unicode.IsSpace(first) || strings.ContainsAny(text, special) { // \. ends PostgreSQL's COPY
		return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
	}
	return text
}

// lossyDigits matches the digits that a spreadsheet changes when it reads them as a number: it drops leading zeros, and keeps 15.
var lossyDigits = regexp.MustCompile(`^(0\d+|\d{16,})$`)

var negativeNumber = regexp.MustCompile(`^-\d+(\.\d+)?([eE][-+]?\d+)?$`)

// isFormula reports whether a spreadsheet may take a cell for a formula.
func isFormula(text string) bool {
	first, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(text, unicode.IsSpace))
	return strings.ContainsRune("=+-@＝＋－＠", first) && !negativeNumber.MatchString(text)
}
