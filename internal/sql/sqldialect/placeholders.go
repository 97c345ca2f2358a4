package sqldialect

import (
	"strconv"
	"strings"
)

// Placeholders returns a statement with the placeholders of the dialect. Each question mark in it must be one.
func (d Dialect) Placeholders(statement string) string {
	for n := 1; d == PostgreSQL && strings.Contains(statement, "?"); n++ {
		statement = strings.Replace(statement, "?", "$"+strconv.Itoa(n), 1)
	}
	return statement
}
