package rowdiff

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/rowkey"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// The problems of a row. The JSON of a service's verification has these words.
const (
	Missing   = "missing"   // the table lacks the row
	Surplus   = "surplus"   // the table should not have the row
	Differing = "differing" // the row has other values
)

// Difference is a wrong row.
type Difference struct {
	Key     string   // as package rowkey writes it; with [Comparison.ShowValues], as it is shown
	Problem string   // empty if the row is right; a caller's own problem completes "the row is"
	Columns []string // that differ

	shown   bool     // the comparison shows values
	changes []string // for each of the columns, if it does
}

// Judge compares the two rows of one key. A row that does not exist is nil.
func (c *Comparison) Judge(got, want Row) Difference {
	switch {
	case got == nil && want == nil:
		return Difference{}
	case got == nil:
		return c.Wrong(want, Missing)
	case want == nil:
		return c.Wrong(got, Surplus)
	}

	var d Difference
	for i := c.Keys; i < len(c.Columns); i++ {
		if got[i] == want[i] || c.Equal != nil && c.Equal(i, got, want) {
			continue
		}
		if d.Problem == "" {
			d = c.Wrong(got, Differing)
		}
		d.Columns = append(d.Columns, c.Columns[i].Name)
		if c.ShowValues {
			d.changes = append(d.changes, c.Columns[i].Name+"="+c.literal(got, i)+" instead of "+c.literal(want, i))
		}
	}
	return d
}

// Wrong returns the difference for a row that has a problem.
func (c *Comparison) Wrong(row Row, problem string) Difference {
	if !c.ShowValues {
		return Difference{Key: rowkey.Text(c.Columns[:c.Keys], row), Problem: problem}
	}

	key := make([]string, c.Keys)
	for i := range key {
		key[i] = c.Columns[i].Name + "=" + c.literal(row, i)
	}
	return Difference{Key: strings.Join(key, ", "), Problem: problem, shown: true}
}

// shownMax limits a value in a difference, in characters.
const shownMax = 500

// literal writes a value of a row for people.
func (c *Comparison) literal(row Row, column int) string {
	if row[column].Null {
		return "NULL"
	}

	t := &c.Columns[column].Type
	text := row[column].Format(t)
	if short := fmt.Sprintf("%.*s", shownMax, text); len(short) < len(text) {
		text = short + "…"
	}
	if t.Kind == schema.Text {
		return strconv.Quote(text)
	}
	return text
}

// String names the row, and says what is wrong with it.
func (d Difference) String() string {
	if d.shown {
		return fmt.Sprintf("row (%s) %s", d.Key, d.Verdict())
	}
	return fmt.Sprintf("row (%.100q) %s", d.Key, d.Verdict())
}

// Verdict says what is wrong with the row, such as "is missing".
func (d Difference) Verdict() string {
	switch {
	case d.Problem != Differing:
		return "is " + d.Problem
	case d.shown:
		return "has " + strings.Join(d.changes, ", ")
	}
	return "differs in " + strings.Join(d.Columns, ", ")
}
