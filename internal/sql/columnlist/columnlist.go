// Package columnlist writes and reads the columns of a table as a service's deploy metadata stores them:
//
//	key (id int64), lines text as JSON list of object {Price:number}, paid bool?
//
// Releases compare these strings, so the format must not change.
package columnlist

import (
	"slices"
	"strings"
)

const (
	keyStart  = "key ("
	separator = ", " // no name or type contains it
	asJSON    = " as JSON "
)

// Column is an element of a list.
type Column struct {
	Name string
	Type string // such as decimal(12,2)?
	JSON string // describes the JSON that the column holds, if any
}

// Format returns the list of some columns, of which the first keys are the key. It sorts the other columns.
func Format(columns []Column, keys int) string {
	all := make([]string, len(columns))
	for i, c := range columns {
		all[i] = c.Name + " " + c.Type
		if c.JSON != "" {
			all[i] += asJSON + c.JSON
		}
	}
	slices.Sort(all[keys:])
	key := keyStart + strings.Join(all[:keys], separator) + ")"
	return strings.Join(append([]string{key}, all[keys:]...), separator)
}

// Parse returns the columns of a list.
func Parse(list string) (columns []Column) {
	for text := range strings.SplitSeq(strings.TrimPrefix(list, keyStart), separator) {
		if strings.Count(text, ")") > strings.Count(text, "(") { // the key ends
			text = strings.TrimSuffix(text, ")")
		}
		if text != "" {
			columns = append(columns, parseColumn(text))
		}
	}
	return columns
}

// Key returns the columns of a list's key.
func Key(list string) []Column {
	for i := range list {
		if head := list[:i+1]; list[i] == ')' && strings.Count(head, ")") == strings.Count(head, "(") {
			return Parse(head)
		}
	}
	return nil
}

func parseColumn(text string) (c Column) {
	c.Name, text, _ = strings.Cut(text, " ")
	c.Type, c.JSON, _ = strings.Cut(text, asJSON)
	return c
}

// Added compares two lists, and returns the nullable columns that only now has.
// The result is false if they differ in anything else.
func Added(was, now string) (names []string, only bool) {
	if was == now {
		return nil, true
	}
	rest := strings.Split(was, separator)
	for column := range strings.SplitSeq(now, separator) {
		switch c := parseColumn(column); {
		case len(rest) > 0 && rest[0] == column:
			rest = rest[1:]
		case strings.HasSuffix(c.Type, "?"):
			names = append(names, c.Name)
		default:
			return nil, false
		}
	}
	if len(rest) > 0 {
		return nil, false
	}
	return names, true
}

// Has reports whether a list has a column outside the key.
func Has(columns, name string) bool { return strings.Contains(columns, separator+name+" ") }

// Extend returns was with one of the columns that [Added] has found in now.
func Extend(was, now, name string) string {
	had := strings.Split(was, separator)
	all := slices.DeleteFunc(strings.Split(now, separator), func(column string) bool {
		return !slices.Contains(had, column) && !strings.HasPrefix(column, name+" ")
	})
	return strings.Join(all, separator)
}
