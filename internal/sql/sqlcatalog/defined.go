package sqlcatalog

import (
	"context"
	"regexp"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// shortTypes turns the names that catalogs have for types into those that Waltz writes.
var shortTypes = strings.NewReplacer(
	"character varying", "varchar", "timestamp with time zone", "timestamptz",
	"bigint(20)", "bigint", "int(11)", "int", "tinyint(1)", "boolean",
)

// Fits reports whether a column is what package sqltable makes of a type without a default.
func (c Catalog) Fits(ctx context.Context, column Column, t schema.Type) (bool, error) {
	same := strings.EqualFold(shortTypes.Replace(column.Declared), c.dialect.TypeOf(t))
	if !same || column.NotNull == t.Null || column.HasDefault || c.dialect == sqldialect.MySQL && !column.Unicode() {
		return false, nil
	}
	if c.dialect != sqldialect.SQLite {
		return true, nil
	}
	// SQLite has the length of a string only in a constraint.
	rows, err := c.strings(ctx, 1, `SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?`, column.Table)
	if len(rows) == 0 {
		return false, err
	}
	limit := regexp.MustCompile(`length\(` + regexp.QuoteMeta(c.dialect.Quote(column.Name)) + `\) <= (\d+)`)
	found := limit.FindStringSubmatch(rows[0][0])
	return found == nil || found[1] == strconv.Itoa(t.Length), err
}
