// Package sqldialect says how SQLite, PostgreSQL, MariaDB and MySQL differ in writing names,
// placeholders, types and values. It is pure, and has the only type for a kind of database
// inside Waltz.
package sqldialect

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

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

// ID returns the dialect as package migrations spells it. Convert it to a migrations.Dialect.
func (d Dialect) ID() string { return ids()[d] }

// Of returns the dialect for a migrations.Dialect. An unknown one, which package migrations
// refuses, gives SQLite.
func Of[ID ~string](id ID) Dialect { return Dialect(max(0, slices.Index(ids(), string(id)))) }

func ids() []string { return []string{SQLite: "sqlite", PostgreSQL: "postgres", MySQL: "mysql"} }

// Quote quotes a name.
func (d Dialect) Quote(name string) string {
	if d == MySQL {
		return "`" + strings.ReplaceAll(name, "`", "``") + "`"
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// QuoteAll quotes each of the names.
func (d Dialect) QuoteAll(names []string) []string {
	return xslices.Map(names, d.Quote)
}

// List quotes names, and puts commas between them.
func (d Dialect) List(names ...string) string { return strings.Join(d.QuoteAll(names), ", ") }

// FoldPostgreSQL returns a name without quotes as PostgreSQL reads it. Only ASCII letters become lower case.
func FoldPostgreSQL(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}
