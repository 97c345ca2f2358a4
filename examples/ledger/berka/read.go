// Package berka reads, generates and imports files like trans.asc of the Berka data set, which has
// the transactions of a Czech bank. It is a loader of that data, and no importer of bank files in general.
package berka

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

// row is one booking.
type row struct {
	line         int
	id           int64
	account      ledger.Account
	day, kind    string
	signedMinor  int64
	balanceMinor *int64 // the bank's own, after the booking; nil if the file has none
}

var signs = map[string]int64{"PRIJEM": 1, "VYDAJ": -1, "VYBER": -1}

// read returns the good rows of a file, and an error for each bad one.
func read(file io.Reader) (rows []row, bad []error, _ error) {
	r, header, err := readHeader(bufio.NewReader(transform.NewReader(file, unicode.BOMOverride(transform.Nop))))
	if err != nil {
		return nil, nil, fmt.Errorf("line 1: %w", err)
	}
	lines := map[int64]int{}
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			return rows, bad, nil
		}
		if err != nil && !errors.Is(err, csv.ErrFieldCount) {
			return nil, nil, err
		}
		line, _ := r.FieldPos(0)
		if text := strings.Join(cells, ""); text == "" {
			continue
		} else if strings.Contains(text, "\n") { // it would hide the next rows
			return nil, nil, fmt.Errorf("line %d: a quote is not closed", line)
		}

		one, err := parseRow(header, cells)
		if first, twice := lines[one.id]; err == nil && twice {
			err = fmt.Errorf("trans_id %d is already in line %d", one.id, first)
		}
		if err != nil {
			bad = append(bad, fmt.Errorf("line %d: %w", line, err))
			continue
		}
		one.line, lines[one.id] = line, line
		rows = append(rows, one)
	}
}

// readHeader reads the first line, which gives the separator and the names of the columns.
func readHeader(file *bufio.Reader) (*csv.Reader, []string, error) {
	first, err := file.ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	wrong := errors.New("want a header with one separator, and the columns trans_id, account_id, date, type and amount, each once: save a workbook as CSV, without a title")
	separators := slices.DeleteFunc([]rune(";,\t|"), func(c rune) bool { return !strings.ContainsRune(first, c) })
	if len(separators) != 1 {
		return nil, nil, wrong
	}

	r := csv.NewReader(io.MultiReader(strings.NewReader(first), file))
	r.Comma = separators[0]
	header, err := r.Read()
	for i, name := range header {
		header[i] = strings.ToLower(strings.TrimSpace(name))
		if header[i] != "" && slices.Contains(header[:i], header[i]) {
			return nil, nil, wrong
		}
	}
	lacks := func(name string) bool { return !slices.Contains(header, name) }
	if err != nil || slices.ContainsFunc([]string{"trans_id", "account_id", "date", "type", "amount"}, lacks) {
		return nil, nil, wrong
	}
	return r, header, nil
}

func parseRow(header, cells []string) (r row, _ error) {
	if len(cells) != len(header) {
		return r, fmt.Errorf("it has %d fields, and the header has %d", len(cells), len(header))
	}
	for i, column := range header {
		cell := strings.TrimSpace(cells[i])
		if want := r.set(column, cell); want != "" {
			return r, fmt.Errorf("column %s has %.40q: want %s", column, cell, want)
		}
	}
	r.signedMinor *= signs[r.kind]
	return r, nil
}

// set stores one cell, or returns what is wanted instead.
func (r *row) set(column, cell string) (want string) {
	var right bool
	switch column {
	case "trans_id":
		n, err := strconv.ParseUint(cell, 10, 63)
		r.id, right, want = int64(n), err == nil && n > 0, "a whole number above 0"
	case "account_id":
		n, err := strconv.ParseUint(cell, 10, 53)
		r.account, right, want = ledger.Account(n), err == nil && n > 0, "a whole number from 1 to 2^53 - 1"
	case "date": // a year of two digits is from 1969 to 2068
		day, err := time.Parse(map[int]string{6: "060102", 8: "20060102", 10: time.DateOnly}[len(cell)], cell)
		r.day, right, want = day.Format(time.DateOnly), err == nil && cell != "", "yymmdd, yyyymmdd or yyyy-mm-dd"
	case "type":
		r.kind, right, want = cell, signs[cell] != 0, "PRIJEM, VYDAJ or VYBER"
	case "amount":
		minor := parseMinor(cell)
		if right, want = minor != nil && *minor > 0 && *minor <= ledger.AmountMax, "0.01 to 10000000000.00, with at most two decimals and no thousands separator"; right {
			r.signedMinor = *minor
		}
	case "balance":
		r.balanceMinor = parseMinor(cell)
		right, want = r.balanceMinor != nil || cell == "", "a number with at most two decimals"
	case "currency":
		right, want = cell == ledger.HomeCurrency, ledger.HomeCurrency+", the only currency that the import books"
	}
	if right {
		return ""
	}
	return want
}

var decimal = regexp.MustCompile(`^(-?\d{1,15})(?:[.,](\d{1,2}))?$`)

// parseMinor returns nil unless a cell is a number with at most two decimals.
func parseMinor(cell string) *int64 {
	parts := decimal.FindStringSubmatch(cell)
	if parts == nil {
		return nil
	}
	n, _ := strconv.ParseInt(parts[1]+(parts[2] + "00")[:2], 10, 64) // it has at most 17 digits
	return &n
}
