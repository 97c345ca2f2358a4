package pgsource

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// quote returns a name for SQL. It escapes what a terminal would not print, because people copy the SQL from there.
func quote(name string) string {
	name = strings.ReplaceAll(name, `"`, `""`)
	if !strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return `"` + name + `"`
	}
	var escaped strings.Builder
	for _, r := range name {
		if r == '\\' || !unicode.IsPrint(r) {
			fmt.Fprintf(&escaped, `\+%06X`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	return `U&"` + escaped.String() + `"`
}

// Quote returns the name of a table for SQL.
func Quote(name capture.TableName) string { return qualified(name, quote) }

var plainPattern = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

// show returns a name for a message.
func show(name string) string {
	if plainPattern.MatchString(name) {
		return name
	}
	return quote(name)
}

func showTable(name capture.TableName) string { return qualified(name, show) }

func qualified(name capture.TableName, write func(string) string) string {
	if name.Schema == "" {
		return write(name.Name)
	}
	return write(name.Schema) + "." + write(name.Name)
}

// list writes some items, with commas between them.
func list[T any](items []T, write func(T) string) string {
	return xslices.Join(items, ", ", write)
}

// literal returns an SQL constant for a string.
func literal(text string) string { return sqldialect.PostgreSQL.QuoteText(text) }

// nameArray returns an SQL constant of type name[].
func nameArray(names []string) string {
	return "ARRAY[" + list(names, literal) + "]::name[]"
}

// oidArray returns an SQL constant of type oid[].
func oidArray(oids []uint32) string {
	return "'{" + list(oids, func(oid uint32) string { return fmt.Sprint(oid) }) + "}'::oid[]"
}
