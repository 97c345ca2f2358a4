package capturer

import (
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
)

// placeOf returns the place of a column in the stream's rows, or -1 if that is not certain. named has
// [capture.Table.EverNamed] for each place.
//
// The stream has only names, and those may be older than the manifest. Two columns may even have swapped their
// names between two looks. That shows in the order, unless a partition has an order of its own.
func placeOf(t *capture.Table, number int, named [][]int) int {
	place := slices.IndexFunc(named, func(numbers []int) bool { return slices.Contains(numbers, number) })
	for i, numbers := range named {
		fits := true
		switch {
		case i == place:
		case t.Identity.Reordered:
			fits = numbers != nil && !slices.Contains(numbers, number)
		case i < place:
			fits = numbers != nil && slices.Min(numbers) < number
		default:
			fits = numbers == nil || slices.Max(numbers) > number
		}
		if !fits {
			return -1
		}
	}
	before := 0
	for _, c := range t.Columns {
		if c.Number < number && c.Refusal == "" { // the stream may lack generated columns
			before++
		}
	}
	if place < before && !t.Identity.Reordered {
		return -1
	}
	return place
}
