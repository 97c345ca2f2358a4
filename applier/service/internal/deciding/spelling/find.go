package spelling

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Column is a column that a query compares with a key. Its type and collation are those of the comparison.
type Column struct {
	sqlcatalog.Column
	Loose bool // two spellings of a key can find the same rows

	dialect sqldialect.Dialect
	folds   []string // functions that are applied to the key
	numbers bool     // only keys that look like numbers have other spellings
	holders string   // the query for the spellings that the column has; "" if it does not keep them
}

// Find returns the columns that a query compares with a key. places are the placeholders that get the key, by
// their number or name, each with the function of SQL that does what the program has done to the key, or "".
func Find(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect, query string, places map[string]string) (all []*Column, _ error) {
	for _, found := range comparisons(tokens(d, query)) {
		fold, isKey := places[found.key.place]
		if !isKey {
			continue
		}
		if fold != "" {
			found.key.folds = slices.Insert(found.key.folds, 0, fold)
		}
		column, err := found.resolve(ctx, c, d)
		if err != nil {
			return nil, err
		}
		if column != nil {
			all = append(all, column)
		}
	}
	return all, nil
}

// resolve returns nil if no table has the column.
func (f *comparison) resolve(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect) (*Column, error) {
	name := f.column.path[len(f.column.path)-1]
	for _, s := range f.tables {
		all, err := sqlcatalog.On(c, d).Columns(ctx, s.schema, s.table)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(all, func(c sqlcatalog.Column) bool {
			return c.Name == name || d != sqldialect.PostgreSQL && strings.EqualFold(c.Name, name)
		})
		if i < 0 {
			continue
		}
		table := d.Quote(s.table)
		if s.schema != "" {
			table = d.Quote(s.schema) + "." + table
		}
		column := &Column{Column: all[i], dialect: d, folds: f.key.folds}
		return column, column.compare(ctx, c, f, table)
	}
	return nil, nil
}

// compare finds out how the database compares the column with a key.
func (c *Column) compare(ctx context.Context, conn sqltable.Conn, f *comparison, table string) (err error) {
	name, keeps := c.dialect.Quote(c.Name), c.text()
	compared, cast := folded(f.column.folds, name), cmp.Or(f.key.cast, f.column.cast)
	collation := f.key.collation
	if len(f.column.collation) > 0 {
		collation = f.column.collation
	}
	if len(collation) > 0 {
		c.Collation = c.dialect.Quote(collation[len(collation)-1])
		compared += " COLLATE " + c.Collation
	}
	switch c.dialect {
	case sqldialect.SQLite:
		err = c.onSQLite(ctx, conn, compared, table, f.column.cast)
		keeps = true
	case sqldialect.PostgreSQL:
		err = c.onPostgreSQL(ctx, conn, cast, len(collation) > 0)
		keeps = keeps && c.text()
		if f.column.cast != "" {
			compared = "CAST(" + compared + " AS " + c.Base + ")"
		}
	case sqldialect.MySQL:
		c.onMySQL(f.key.cast == "binary" || f.column.cast == "binary")
	}
	if c.numbers = c.numbers && !c.Loose && len(c.folds) == 0; c.numbers || len(c.folds) > 0 {
		c.Loose = true
	}
	if keeps {
		c.holders = fmt.Sprintf("SELECT %s FROM %s WHERE %s = %s", name, table, compared, c.key(c.dialect.Placeholders("?")))
		if c.dialect == sqldialect.SQLite {
			c.holders += " AND typeof(" + name + ") = 'text'"
		}
		c.holders += " LIMIT " + strconv.Itoa(holdersMax)
	}
	return err
}

// holdersMax limits the rows that are read to learn the spelling of a key.
const holdersMax = 16

// onSQLite tries the collation, because the catalog does not have it. See https://www.sqlite.org/datatype3.html.
func (c *Column) onSQLite(ctx context.Context, conn sqltable.Conn, compared, table, cast string) error {
	declared := cmp.Or(cast, c.Base)
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(declared, part) })
	}
	c.Type, c.Base, c.Collation = "TEXT", "text", "BINARY"
	if has("int") || declared != "" && declared != "any" && !has("char", "clob", "text", "blob") {
		c.Type, c.numbers = "NUMERIC", true
	}
	for _, try := range [][2]string{{"NOCASE", "A"}, {"RTRIM", "a "}} {
		n, err := sqltable.Strings(ctx, conn, 1, "SELECT count(*) FROM (SELECT "+compared+" FROM "+table+" WHERE 0 UNION SELECT 'a' UNION SELECT ?)", try[1])
		if err != nil {
			return err
		}
		if n[0][0] == "1" {
			c.Collation, c.Loose = try[0], true
		}
	}
	return nil
}

func (c *Column) onPostgreSQL(ctx context.Context, conn sqltable.Conn, cast string, collated bool) error {
	if cast != "" {
		base, err := sqltable.Strings(ctx, conn, 1, `SELECT format_type(oid, -1) FROM pg_type WHERE oid = to_regtype($1::text) AND typtype <> 'd'`, cast)
		if err != nil {
			return err
		}
		if len(base) > 0 && base[0][0] != c.Base {
			if c.Type, c.Base, c.Enum = base[0][0], base[0][0], false; !c.text() {
				c.Collation, c.Folding, c.Length = "", false, 0
			}
		}
	}
	if collated {
		folding, err := sqltable.Strings(ctx, conn, 1, `SELECT 'x' FROM pg_collation WHERE '"' || collname || '"' = $1::text AND NOT collisdeterministic`, c.Collation)
		if err != nil {
			return err
		}
		c.Folding = len(folding) > 0
	}
	c.Loose = c.Folding || !c.Enum && !slices.Contains([]string{"text", "character varying", "name", "bytea"}, c.Base)
	return nil
}

// mysqlKeyMax is the length of the longest text that can be a primary key, in characters.
const mysqlKeyMax = 768

func (c *Column) onMySQL(binary bool) {
	collation := strings.Trim(c.Collation, "`")
	switch {
	case binary || strings.HasSuffix(c.Base, "binary") || strings.HasSuffix(c.Base, "blob"):
		c.Base, c.Type, c.Collation = "varchar", "varchar(768)", "utf8mb4_bin" // for a key that a function folds
	case c.Base == "char" || !c.text(): // CHAR drops trailing spaces
		c.Loose = true
	default:
		c.Loose = !sqldialect.ComparesBytes(collation)
		if c.Base != "varchar" || c.Length > mysqlKeyMax {
			c.Type = fmt.Sprintf("varchar(%d)", min(c.Length, mysqlKeyMax))
		}
	}
}

// text reports whether the column is for texts of any form.
func (c *Column) text() bool {
	return strings.HasSuffix(c.Base, "text") || slices.Contains([]string{"varchar", "character varying", "char", "bpchar"}, c.Base)
}

func folded(folds []string, s string) string {
	for _, f := range folds {
		s = f + "(" + s + ")"
	}
	return s
}

// key returns the expression that makes a value for the column of a text.
func (c *Column) key(text string) string {
	if c.dialect == sqldialect.PostgreSQL {
		return "CAST(" + folded(c.folds, text+"::text") + " AS " + c.Base + ")"
	}
	return folded(c.folds, text)
}

// definition returns the type and the collation, as in CREATE TABLE.
func (c *Column) definition() string {
	if c.Collation == "" {
		return c.Type
	}
	return c.Type + " COLLATE " + c.Collation
}

// String describes the comparison for people.
func (c *Column) String() string {
	return fmt.Sprintf("%s.%s (%s) = %s", c.Table, c.Name, c.definition(), folded(c.folds, "key"))
}

// Cuts reports whether the column would store a key without some of its trailing whitespace, and so as another key.
func (c *Column) Cuts(key string) bool {
	if c.Length == 0 || len(key) <= c.Length || strings.TrimRightFunc(key, unicode.IsSpace) == key {
		return false
	}
	return len([]rune(key)) > c.Length
}

// HoldsEmpty reports whether the empty text is a key that the column can have.
func (c *Column) HoldsEmpty() bool { return c.text() }
