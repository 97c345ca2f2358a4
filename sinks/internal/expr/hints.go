package expr

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// habits are words and signs of SQL that expressions don't have, and what to write instead.
var habits = map[string]string{
	"=":       "write == to compare",
	"<>":      "write != for <>",
	"and":     logic,
	"or":      logic,
	"not":     logic,
	"is":      null,
	"is not":  null,
	"in (":    `write a list in brackets: d.side in ["CR", "DR"]`,
	"like":    `write d.name.startsWith("A"), endsWith or contains for LIKE`,
	"between": "write a <= x && x <= b for BETWEEN",
	"case":    "write condition ? value : other for CASE",
	"sum":     "the key add already sums: write add: { column: value }",
	"count":   "the key count already counts: write count: column",
	"min":     "the key min already keeps the smallest value: write min: { column: value }",
	"max":     "the key max already keeps the largest value: write max: { column: value }",
}

const (
	logic = "write && for AND, || for OR, ! for NOT"
	null  = "write == null for IS NULL, != null for IS NOT NULL"
)

var word = regexp.MustCompile(`(?i)"[^"]*"|'[^']*'|is not|in \(|[\w.]+|[=<>!]+`)

// habitsIn returns the first place of each habit in an expression that is wrong.
func habitsIn(text string) []Problem {
	var problems []Problem
	seen := map[string]bool{}
	for _, at := range word.FindAllStringIndex(text, -1) {
		hint := habits[strings.ToLower(text[at[0]:at[1]])]
		if hint == "" || seen[hint] {
			continue
		}
		seen[hint] = true
		before := text[:at[0]]
		line := before[strings.LastIndex(before, "\n")+1:]
		problems = append(problems, Problem{Line: 1 + strings.Count(before, "\n"), Column: utf8.RuneCountInString(line), Class: Syntax, Text: hint})
	}
	return problems
}

// conversions say what to do with types that don't work together. They are in alphabetical order.
var conversions = map[string]string{
	"date, string":      `write a date as date("2026-03-01")`,
	"date, timestamp":   "write date(time) for the day of a time, or timestamp(day) for the beginning of a day",
	"string, timestamp": `write a time as timestamp("2026-03-01T10:00:00Z")`,
	"double, int":       "a float64 is not exact: write double(integer), or make the field a decimal",
	"decimal, double":   "a float64 is not exact: write decimal(float, digits), or double(decimal)",
	"double":            "a float64 is not exact: write decimal(float, digits)",
}

// meant says what to write instead of a name that is not known.
func (c *compiler) meant(name string) string {
	if name == c.name {
		return fmt.Sprintf("when is about the whole transaction. To choose elements, write each: { %s: 'd.list.filter(x, x.field > 0)' }", name)
	}
	records := map[string]*record{"d": c.env.root, "tx": c.env.tx}
	if c.elem != nil {
		records[c.name] = c.env.provider.records[c.elem.cel.TypeName()]
	}
	for _, variable := range []string{c.name, "d", "tx"} {
		if r := records[variable]; r != nil && r.fields[name] != nil {
			return fmt.Sprintf("did you mean %s.%s?", variable, name)
		}
	}
	known := "expressions use d (the data), tx (the transaction), the name after each, and functions"
	switch {
	case strings.Contains(c.text, name+"(") || strings.Contains(c.text, name+"."):
		return known
	case c.text == name: // YAML removes the first quotes
		return fmt.Sprintf(`%s; a text needs quotes in quotes: '"%s"'`, known, name)
	}
	return fmt.Sprintf("%s; a text needs quotes: %q", known, name)
}

// Milliseconds says how a rule reads a time that is a number of milliseconds since 1970.
const Milliseconds = "for milliseconds since 1970, write timestamp(d.at / 1000) + duration(string(d.at % 1000) + \"ms\")"
