package ivm

import (
	_ "embed" // for the list of functions
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// immutableList has the built-in functions that PostgreSQL's catalog marks as immutable. A line has a
// name, a number of arguments, and what all functions with these two return. A test in package sinks
// compares it with the catalog, and has the query that writes it.
//
//go:embed immutable.txt
var immutableList string

var immutableResults = map[string]typ{
	"integer": {kind: integer}, "bool": {kind: boolean}, "float": {kind: float}, "moment": {kind: moment},
	"text": {kind: text}, "short": {short: true}, "incomparable": {incomparable: true},
}

// immutable returns the type of a function, and whether it is on PostgreSQL's list. The number of
// arguments of a variadic function is "any".
func (c *compiler) immutable(e *expr) (typ, bool) {
	for _, arguments := range []string{strconv.Itoa(len(e.args)), "any"} {
		if result := immutableResult(e.name + " " + arguments + " "); result != "" && c.Dialect == sqldialect.PostgreSQL {
			t := immutableResults[result]
			t.null = true
			t.long = t.kind == text
			return t, true
		}
	}
	return typ{null: true}, false
}

// immutableResult returns the rest of the line of the list that has some beginning, or "".
func immutableResult(beginning string) string {
	rest, first := strings.CutPrefix(immutableList, beginning)
	if !first {
		_, rest, _ = strings.Cut(immutableList, "\n"+beginning)
	}
	result, _, _ := strings.Cut(rest, "\n")
	return result
}
