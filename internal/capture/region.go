package capture

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Region is a part of a table: the rows that meet all its bounds.
type Region []Bound

// Bound is the condition of a partition, on columns of the key. Its values are like those of a [Cell], and all
// targets compare them as the source does.
type Bound struct {
	Columns []int    `json:"columns"`
	In      []string `json:"in,omitempty"`    // the values of a list
	From    []string `json:"from,omitempty"`  // the inclusive start of a range, for some first columns
	To      []string `json:"to,omitempty"`    // its exclusive end
	Not     bool     `json:"not,omitempty"`   // negates the condition
	Wider   bool     `json:"wider,omitempty"` // it also has rows of other partitions
}

// Cells returns the cells of a [Clear].
func (r Region) Cells() []Cell {
	data, _ := json.Marshal(r) // it has only strings and numbers
	return []Cell{{Value: data}}
}

// Region returns the region of a [Clear]. key has the columns of the table's key.
func (c *Change) Region(key []int) (r Region, _ error) {
	invalid := func(b Bound) bool {
		foreign := slices.ContainsFunc(b.Columns, func(number int) bool { return !slices.Contains(key, number) })
		return foreign || len(b.Columns) < max(1, len(b.From), len(b.To))
	}
	if len(c.Cells) != 1 || json.Unmarshal(c.Cells[0].Value, &r) != nil || len(r) == 0 || slices.ContainsFunc(r, invalid) {
		return nil, ErrFormat
	}
	return r, nil
}

// Quoter writes columns and their values as SQL.
type Quoter interface {
	QuoteColumn(number int) string
	QuoteValue(number int, value string) string
}

// SQL returns the condition of a region that has bounds.
func (r Region) SQL(q Quoter) string {
	if half := len(r) / 2; half > 0 { // SQLite limits the depth of an expression
		return "(" + r[:half].SQL(q) + " AND " + r[half:].SQL(q) + ")"
	}
	b := r[0]
	condition := "1 = 1"
	if len(b.In) > 0 {
		values := xslices.Map(b.In, func(value string) string { return q.QuoteValue(b.Columns[0], value) })
		condition = q.QuoteColumn(b.Columns[0]) + " IN (" + strings.Join(values, ", ") + ")"
	}
	if len(b.From) > 0 {
		condition = "NOT " + below(q, b.Columns, b.From)
	}
	if len(b.To) > 0 {
		condition += " AND " + below(q, b.Columns, b.To)
	}
	if b.Not {
		return "NOT (" + condition + ")"
	}
	return "(" + condition + ")"
}

// below spells out a comparison of rows, so that PostgreSQL reads only the partitions concerned.
func below(q Quoter, columns []int, values []string) string {
	column, value := q.QuoteColumn(columns[0]), q.QuoteValue(columns[0], values[0])
	if len(values) == 1 {
		return "(" + column + " < " + value + ")"
	}
	return "(" + column + " < " + value + " OR " + column + " = " + value + " AND " + below(q, columns[1:], values[1:]) + ")"
}

// Repair is the capturer's remaining work for DDL that concerns only some rows of a table. Readers ignore it,
// unless the table is [Rekeyed].
type Repair struct {
	// Relations has a partition, followed by those below it. It is empty if the table's key was replaced.
	Relations []uint32 `json:"relations,omitempty"`
	// Region is cleared and read again. Without it, the partition is new, and is only read.
	Region Region `json:"region,omitempty"`
	From   LSN    `json:"from"` // a position after the DDL
}

// OfKey reports whether the repair is for a replaced key.
func (r Repair) OfKey() bool { return r.Relations == nil }
