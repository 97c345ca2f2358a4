// Package rowdiff compares the rows that a table has with those that it should have, and words the differences.
//
// Rows may come in any order. They are sorted here, in temporary files if necessary, so that the result depends on
// no collation. A caller that has both rows of a key at hand needs only [Comparison.Judge].
package rowdiff

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"

	"github.com/waltz-log/waltz/internal/base/extsort"
	"github.com/waltz-log/waltz/internal/sql/rowpack"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Row has a value for each column. A wanted row may have further values, for [Comparison.Equal].
type Row = []schema.Value

// Stream calls each with all rows of one side, and ends at its first error. It may use a row's slice again.
type Stream func(each func(Row) error) error

// Scan calls each with the rows of a query that has so many columns, as a [Stream] does. cell converts the value that
// the driver gives for a column. The caller checks the error of the rows.
func Scan(rows sqltable.Scanner, columns int, cell func(column int, value any) schema.Value, each func(Row) error) error {
	row, values, into := make(Row, columns), make([]any, columns), make([]any, columns)
	for i := range into {
		into[i] = &values[i]
	}

	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i, value := range values {
			row[i] = cell(i, value)
		}
		if err := each(row); err != nil {
			return err
		}
	}
	return nil
}

// Comparison says how the rows of a table are compared. In its methods, got is what the table has, and want is what
// it should have.
type Comparison struct {
	Columns []sqltable.Column // those of the key come first; the types only say how values are written
	Keys    int               // the number of columns in the key; all of them, if the table has no key
	// Equal reports whether a column's values count as equal, although they are not identical. Default: never.
	Equal func(column int, got, want Row) bool
	// ShowValues lets a difference have the values of its row. Default: it has only the key, and names of columns.
	ShowValues bool

	BytesMax int            // of the rows that are sorted in memory
	Progress func(rows int) // is called now and then with the number of rows that were read; may be nil
}

// The sides of a comparison.
const (
	gotSide = iota
	wantSide
)

// progressRows is the number of rows between two calls of [Comparison.Progress].
const progressRows = 10_000

// read calls each with the packed rows of want, and then with those of got. It returns the number of the latter.
func (c *Comparison) read(ctx context.Context, got, want Stream, each func(side byte, packed []byte) error) (int64, error) {
	var rows [2]int
	var packed []byte
	add := func(side byte, row Row) error {
		rows[side]++
		if all := rows[gotSide] + rows[wantSide]; all%progressRows == 0 && c.Progress != nil {
			c.Progress(all)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		packed = rowpack.Append(packed[:0], row)
		return each(side, packed)
	}

	if err := want(func(row Row) error { return add(wantSide, row) }); err != nil {
		return 0, err
	}
	err := got(func(row Row) error { return add(gotSide, row) })
	return int64(rows[gotSide]), err
}

// Same reports whether both sides have identical rows, and how many got has. It keeps no rows, but only sums of
// their hashes. The seeds are random, so different rows have the same sums by a chance of about 2⁻¹²⁸.
func (c *Comparison) Same(ctx context.Context, got, want Stream) (same bool, rows int64, err error) {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	var sums [2][2]uint64
	rows, err = c.read(ctx, got, want, func(side byte, packed []byte) error {
		for i, seed := range seeds {
			sums[side][i] += maphash.Bytes(seed, packed)
		}
		return nil
	})
	return sums[gotSide] == sums[wantSide], rows, err
}

// Unequal calls do for each row that got has more often (times is above 0) or less often than want. It returns how
// many rows got has. Rows that begin with the same values come together, in the order of their next texts if those
// have the same length.
func (c *Comparison) Unequal(ctx context.Context, got, want Stream, do func(row Row, times int)) (rows int64, err error) {
	sorter := &extsort.Sorter{BytesMax: c.BytesMax}
	defer func() { err = errors.Join(err, sorter.Close()) }()

	// The side comes last in a record, so that identical rows follow each other.
	rows, err = c.read(ctx, got, want, func(side byte, packed []byte) error { return sorter.Add(string(append(packed, side))) })
	if err != nil {
		return 0, err
	}

	var last string
	var counts [2]int
	report := func() {
		if times := counts[gotSide] - counts[wantSide]; times != 0 {
			do(rowpack.Unpack(nil, last), times)
		}
	}
	err = sorter.Each(func(record string) error {
		end := len(record) - 1
		if record[:end] != last {
			report()
			last, counts = record[:end], [2]int{}
		}
		counts[record[end]]++
		return ctx.Err()
	})
	report()
	return rows, err
}

// Compare calls found with each difference, and returns how many rows got has. A side may have a key several times.
// Then each of those rows needs a partner of its own.
func (c *Comparison) Compare(ctx context.Context, got, want Stream, found func(Difference)) (rows int64, err error) {
	var pair [2]Row // of one key, by side
	judge := func() {
		if d := c.Judge(pair[gotSide], pair[wantSide]); d.Problem != "" {
			found(d)
		}
		pair = [2]Row{}
	}

	rows, err = c.Unequal(ctx, got, want, func(row Row, times int) {
		side := gotSide
		if times < 0 {
			side, times = wantSide, -times
		}
		for range times {
			other := pair[1-side]
			if pair[side] != nil || other != nil && !slices.Equal(other[:c.Keys], row[:c.Keys]) {
				judge()
			}
			pair[side] = row
		}
	})
	judge()
	return rows, err
}
