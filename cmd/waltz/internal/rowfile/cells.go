package rowfile

import (
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/text/shell"
)

// The types of columns.
const (
	Text    = "text"
	Number  = "number"
	Boolean = "boolean"
)

// Null is a value of [Options.QuotedEmpty].
const Null = "null"

// Column is a column that a CSV file must have.
type Column struct {
	Name string // as it is in the data; the header may have it in another letter case
	// Type is what its cells become in JSON. By default that is Text, which a sink can read as a
	// number, too. But it is Boolean if the column's first value is true or false.
	Type string
}

// ParseColumns reads columns that are written as NAME or NAME:TYPE.
func ParseColumns(texts []string) (all []Column, _ error) {
	for _, text := range texts {
		c := Column{Name: strings.TrimSpace(text)}
		if i := strings.LastIndexByte(c.Name, ':'); i >= 0 {
			c.Name, c.Type = c.Name[:i], c.Name[i+1:]
		}
		if c.Name == "" || !slices.Contains([]string{"", Text, Number, Boolean}, c.Type) {
			return nil, fmt.Errorf("%q: want NAME, NAME:%s, NAME:%s or NAME:%s", text, Text, Number, Boolean)
		}
		if slices.ContainsFunc(all, func(other Column) bool { return strings.EqualFold(other.Name, c.Name) }) {
			return nil, fmt.Errorf("%q is named twice", c.Name)
		}
		all = append(all, c)
	}
	return all, nil
}

// column turns the cells of a column into JSON.
type column struct {
	Column
	cell    int    // its index in a row
	member  []byte // its name in JSON, with the colon
	seed    uint64 // for the hash of its cells
	unnamed bool   // the header has no name for it
	guessed bool   // Type comes from its first value

	numbers, texts bool // what its cells were so far
	warned         bool
}

func newColumn(c Column, cell int) column {
	return column{
		Column: c, cell: cell, member: append(appendText(nil, c.Name), ':'), seed: xxh3.HashString(strings.ToLower(c.Name)), guessed: c.Type == "",
	}
}

var booleans = map[string]string{
	"true": "true", "t": "true", "yes": "true", "y": "true", "1": "true",
	"false": "false", "f": "false", "no": "false", "n": "false", "0": "false",
}

// appendValue appends a cell as JSON. With emptyText, an empty cell is a string if the column may have those.
func (c *column) appendValue(b []byte, cell string, emptyText, decimalComma bool) ([]byte, error) {
	if cell == "" && emptyText && (c.Type == Text || c.Type == "") {
		return append(b, `""`...), nil
	}
	value := strings.TrimSpace(cell)
	if cell == "" || value == "" && c.Type != Text && !c.guessed {
		return append(b, "null"...), nil
	}
	spelled := strings.EqualFold(value, "true") || strings.EqualFold(value, "false")
	if c.Type == "" {
		if c.Type = Text; spelled {
			c.Type = Boolean
		}
	}
	switch c.Type {
	case Number:
		return appendNumber(b, value, decimalComma)
	case Boolean:
		if c.guessed && !spelled {
			return nil, fmt.Errorf("%.40q is not true or false, as the column's first value is: to keep all as they are, give %s", cell, columnsFlag(c.Name, Text))
		}
		if known := booleans[strings.ToLower(value)]; known != "" {
			return append(b, known...), nil
		}
		return nil, fmt.Errorf("%.40q is not a boolean: want true or false, yes or no, 1 or 0", cell)
	}
	return appendText(b, cell), nil
}

// A number has a sign, a whole part that may be in groups of three digits, decimals and an exponent.
var (
	withPoint = regexp.MustCompile(`^([-+]?)(\d*|[1-9]\d{0,2}(?:[,'’\p{Zs}]\d{3})+)(?:\.(\d*))?([eE][-+]?\d+)?$`)
	withComma = regexp.MustCompile(`^([-+]?)(\d*|[1-9]\d{0,2}(?:[.'’\p{Zs}]\d{3})+)(?:,(\d*))?([eE][-+]?\d+)?$`)
)

func jsonNumber(text string) bool {
	value := jsontext.Value(text)
	return value.Kind() == '0' && value.IsValid() && strings.TrimSpace(text) == text
}

// appendNumber appends a number with all its digits.
func appendNumber(b []byte, text string, decimalComma bool) ([]byte, error) {
	form, advice := withComma, "with --decimal-comma, want one such as 1234,5 or 1.234,5"
	if !decimalComma {
		if jsonNumber(text) {
			return append(b, text...), nil
		}
		form, advice = withPoint, "want one such as 1234.5 or 1,234.5, or give --decimal-comma"
	}
	parts := form.FindStringSubmatch(text)
	if parts == nil || parts[2]+parts[3] == "" {
		return nil, fmt.Errorf("%.40q is not a number: %s", text, advice)
	}
	if !decimalComma && strings.Count(text, ",") == 1 && !strings.Contains(text, ".") {
		return nil, fmt.Errorf("in %q, the comma may be a point or separate thousands: give --decimal-comma, or save the numbers without separators", text)
	}
	if parts[1] == "-" {
		b = append(b, '-')
	}
	whole := strings.Join(strings.FieldsFunc(parts[2], func(r rune) bool { return r < '0' || r > '9' }), "")
	b = append(b, cmp.Or(strings.TrimLeft(whole, "0"), "0")...)
	if parts[3] != "" {
		b = append(append(b, '.'), parts[3]...)
	}
	return append(b, parts[4]...), nil
}

var (
	numberWithComma = regexp.MustCompile(`^-?[\d.]*\d,[\d,.]*\d$`)
	// looksLikeValue matches numbers and dates, which show that a row is not a header.
	looksLikeValue = regexp.MustCompile(`^-?\d[\d.,:/ TZ+-]*$`)
)

// doubt returns a warning about the first cell of a column without a given type that a sink can't read as a
// number, although the column seems to have numbers. Otherwise it returns "".
func (c *column) doubt(cell string) string {
	if !c.guessed || c.warned || cell == "" {
		return ""
	}
	if isDigits(cell) || c.numbers && !c.texts && jsonNumber(cell) {
		c.numbers = true
		return ""
	}
	var advice string
	switch {
	case len(cell) <= 40 && strings.Contains(cell, ",") && numberWithComma.MatchString(cell):
		advice = fmt.Sprintf("If it is one, give %s, and --decimal-comma if the comma is its point", columnsFlag(c.Name, Number))
	case c.numbers && !c.texts:
		advice = fmt.Sprintf("The rows above it have numbers there. If it is right, give %s", columnsFlag(c.Name, Text))
	default:
		c.texts = true
		return ""
	}
	c.warned = true
	return fmt.Sprintf("column %.40q has %.40q, which a sink can't read as a number. %s", c.Name, cell, advice)
}

// isDigits reports whether a text has digits, and nothing else but a minus before them and one point.
func isDigits(text string) bool {
	whole, decimals, _ := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	other := func(r rune) bool { return r < '0' || r > '9' }
	return whole != "" && !strings.ContainsFunc(whole, other) && !strings.ContainsFunc(decimals, other)
}

// columnsFlag returns the flag that gives a column a type. The flag's value is a line of CSV.
func columnsFlag(name, kind string) string {
	value := name + ":" + kind
	if strings.ContainsAny(value, `,"`) {
		value = `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
	}
	return "--columns " + shell.Quote(value)
}
