package sqltable

import "strings"

// Dialect is a kind of database.
type Dialect int

// The dialects. MySQL is for MariaDB, too.
const (
	SQLite Dialect = iota
	PostgreSQL
	MySQL
)

// String returns the name of the database.
func (d Dialect) String() string { return []string{"SQLite", "PostgreSQL", "MySQL"}[d] }

// Quote quotes a name. The name must not have a quotation mark itself.
func (d Dialect) Quote(name string) string {
	if d == MySQL {
		return "`" + name + "`"
	}
	return `"` + name + `"`
}

// QuoteAll quotes each of the names.
func (d Dialect) QuoteAll(names []string) []string {
	all := make([]string, len(names))
	for i, n := range names {
		all[i] = d.Quote(n)
	}
	return all
}

// List quotes names, and puts commas between them.
func (d Dialect) List(names ...string) string { return strings.Join(d.QuoteAll(names), ", ") }
