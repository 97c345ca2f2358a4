package ivm

import (
	"maps"
	"slices"
)

// Functions returns the names in all lists of functions, apart from immutable.txt.
func Functions() []string {
	names := slices.Concat(slices.Collect(maps.Keys(functions)), aggregates, lists, ranks, positions, picks, jsonBuilders, jsonResults)
	for _, ofDialect := range rowFunctions {
		names = slices.AppendSeq(names, maps.Keys(ofDialect))
	}
	return names
}

// Operators returns the names of the operators that the compiler knows.
func Operators() []string { return slices.Concat(conditions, matches, arithmetics) }
