// Package berka reads, generates and imports transactions of the Berka bank, in the format of
// its file trans.asc. The file has a header line, and then rows of ten fields. The package
// keeps only the fields that the ledger needs.
package berka

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

// The types of rows, in the bank's own words.
const (
	Income     = "PRIJEM" // credit
	Expense    = "VYDAJ"  // debit
	Withdrawal = "VYBER"  // debit
)

// fieldNames has the names in the header line.
var fieldNames = []string{"trans_id", "account_id", "date", "type", "operation", "amount", "balance", "k_symbol", "bank", "account"}

// Row is one row of the file.
type Row struct {
	Line        int // line in the file, counted from 1
	TransID     int64
	Account     ledger.Account
	Date        ledger.Date
	Type        string
	AmountMinor int64 // above 0
}

// Debit reports whether the row takes money from the account.
func (r Row) Debit() bool { return r.Type != Income }

// Signed returns what the row adds to the account's balance.
func (r Row) Signed() int64 {
	if r.Debit() {
		return -r.AmountMinor
	}
	return r.AmountMinor
}

var types = []string{Income, Expense, Withdrawal}

// parseRow reads the fields of a row, in the order of fieldNames. With an error, wrong is the index
// of the wrong field.
func parseRow(fields []string) (r Row, wrong int, err error) {
	if r.TransID, err = number(fields[0]); err != nil {
		return r, 0, fmt.Errorf("trans_id %w", err)
	}
	account, err := number(fields[1])
	if err != nil {
		return r, 1, fmt.Errorf("account_id %w", err)
	}
	r.Account = ledger.Account(account)
	if r.Date, err = date(fields[2]); err != nil {
		return r, 2, err
	}
	known := slices.Index(types, fields[3])
	if known < 0 {
		return r, 3, fmt.Errorf("type %s: want %s, %s or %s", quoted(fields[3]), Income, Expense, Withdrawal)
	}
	r.Type = types[known] // a part of the line would keep the whole line in memory
	if r.AmountMinor, err = minor(fields[5]); err != nil {
		return r, 5, fmt.Errorf("amount %w", err)
	}
	if r.AmountMinor <= 0 {
		return r, 5, fmt.Errorf("amount %s: want more than 0", quoted(fields[5]))
	}
	if r.AmountMinor > ledger.AmountMax {
		return r, 5, fmt.Errorf("amount %s: too large, want at most %s", quoted(fields[5]), ledger.Amount(ledger.AmountMax))
	}
	if _, err = minor(fields[6]); err != nil && fields[6] != "" {
		return r, 6, fmt.Errorf("balance %w", err)
	}
	return r, -1, nil
}

func number(s string) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSuffix(s, ".0"), 10, 64) // as pandas writes whole numbers
	if errors.Is(err, strconv.ErrRange) && n > 0 {
		return 0, fmt.Errorf("%s: too large, want at most %d", quoted(s), int64(math.MaxInt64))
	}
	if err != nil || n <= 0 {
		return 0, fmt.Errorf("%s: want a whole number above 0", quoted(s))
	}
	return n, nil
}

// quotedMax is how many characters of a field an error shows.
const quotedMax = 60

// quoted returns a field in quotes, for an error. It replaces characters that can't be printed.
func quoted(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) && r != utf8.RuneError {
			return r
		}
		return '?'
	}, s)
	if runes := []rune(s); len(runes) > quotedMax {
		s = string(runes[:quotedMax]) + "..."
	}
	return `"` + s + `"`
}

// date reads a date as yymmdd. All dates of the bank are in the twentieth century.
func date(s string) (ledger.Date, error) {
	t, err := time.Parse("20060102", "19"+strings.TrimSuffix(s, ".0"))
	if err != nil {
		return "", fmt.Errorf("date %s: want it as yymmdd", quoted(s))
	}
	return ledger.DateOf(t), nil
}

// minor reads an amount with at most two decimals as minor units. The point may be a comma: a comma
// that separates thousands would have three digits after it.
func minor(s string) (int64, error) {
	digits, negative := strings.CutPrefix(s, "-")
	whole, decimals, _ := strings.Cut(strings.Replace(digits, ",", ".", 1), ".")
	bad := fmt.Errorf("%s: want a number with at most two decimals, and nothing between its thousands", quoted(s))
	if len(decimals) > 2 || !isDigits(whole) || decimals != "" && !isDigits(decimals) {
		return 0, bad
	}
	n, err := strconv.ParseInt(whole+(decimals + "00")[:2], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: too large, want at most %s", quoted(s), ledger.Amount(ledger.AmountMax))
	}
	if negative {
		n = -n
	}
	return n, nil
}

func isDigits(s string) bool {
	return s != "" && strings.IndexFunc(s, func(r rune) bool { return r < '0' || r > '9' }) < 0
}
