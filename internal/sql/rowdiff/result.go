package rowdiff

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// ExamplesMax is how many differences a result keeps.
const ExamplesMax = 20

// Result counts the wrong rows of a table.
type Result struct {
	Missing, Surplus, Different int64
	// Examples has the differences with the first keys, in the order of their texts.
	Examples []Difference
}

// Add counts a difference. A caller's own problem counts as a different row.
func (r *Result) Add(d Difference) {
	switch d.Problem {
	case Missing:
		r.Missing++
	case Surplus:
		r.Surplus++
	default:
		r.Different++
	}

	at, known := slices.BinarySearchFunc(r.Examples, d, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Problem, b.Problem))
	})
	if !known {
		r.Examples = slices.Insert(r.Examples, at, d)
		r.Examples = r.Examples[:min(len(r.Examples), ExamplesMax)]
	}
}

// Wrong returns the number of wrong rows.
func (r Result) Wrong() int64 { return r.Missing + r.Surplus + r.Different }

// Lines describes the examples. The slice is never nil.
func (r Result) Lines() []string {
	return append([]string{}, xslices.Map(r.Examples, Difference.String)...)
}

// String returns the counts.
func (r Result) String() string {
	return fmt.Sprintf("%d missing, %d surplus, %d different", r.Missing, r.Surplus, r.Different)
}
