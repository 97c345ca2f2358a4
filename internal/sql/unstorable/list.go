package unstorable

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// List has the entries of one version of a sink. All versions share a table.
type List struct {
	Dialect sqldialect.Dialect
	Sink    string
	Version int
	// Kept has the versions that have created the kept mirrors, by the IDs of their tables. Their entries stay
	// under those versions, so the guards of their views don't change.
	Kept map[int64]int
}

// Entry describes a value.
type Entry struct {
	Reason string // names table and column, and has no values of rows
	Key    string // of its row, only for operators
	Since  time.Time
}

// Column identifies a column by the ID of its table, and its number.
func Column(table int64, number int) string { return fmt.Sprint(table, ".", number) }

// ParseColumn is the inverse of [Column].
func ParseColumn(column string) (table int64, number int) {
	_, _ = fmt.Sscanf(column, "%d.%d", &table, &number) // no table has the ID 0
	return table, number
}

// Definition has the columns and the key of the table.
const Definition = `version int NOT NULL, source_column varchar(32) NOT NULL, row_hash varchar(32) NOT NULL,
	reason text NOT NULL, row_key text NOT NULL, since bigint NOT NULL, view_reads_unstorable_value bigint NOT NULL DEFAULT 1,
	PRIMARY KEY (version, source_column, row_hash)`

const entryColumns = "source_column, row_hash, reason, row_key, since"

// Table returns the name of the table.
func (l List) Table() string { return viewstate.CaptureTable(l.Sink) + "_unstorable" }

// home returns the version under which the entries of a column are stored.
func (l List) home(column string) int {
	table, _ := ParseColumn(column)
	return cmp.Or(l.Kept[table], l.Version)
}

// ofColumns returns the condition for the entries of some columns.
func (l List) ofColumns(columns ...string) string {
	byHome := map[int][]string{}
	for _, column := range columns {
		byHome[l.home(column)] = append(byHome[l.home(column)], column)
	}
	return xslices.Join(slices.Sorted(maps.Keys(byHome)), " OR ", func(home int) string {
		return fmt.Sprintf("version = %d AND source_column IN ('%s')", home, strings.Join(byHome[home], "', '"))
	})
}

func (l List) ofTable(table int64) string {
	return fmt.Sprintf("version = %d AND source_column LIKE '%d.%%'", cmp.Or(l.Kept[table], l.Version), table)
}

func (l List) remove(condition string) string {
	return "DELETE FROM " + l.Table() + " WHERE " + condition
}

// Forget returns the statement that removes the entries of this version and earlier ones, except those of other lists.
func (l List) Forget(others []List) string {
	terms := []string{fmt.Sprint("version <= ", l.Version)}
	for _, o := range others {
		terms = append(terms, fmt.Sprint("version <> ", o.Version))
		for table := range o.Kept {
			terms = append(terms, "NOT ("+o.ofTable(table)+")")
		}
	}
	return l.remove(strings.Join(terms, " AND "))
}

// ForgetTable returns the statement that removes the entries of a table.
func (l List) ForgetTable(table int64) string { return l.remove(l.ofTable(table)) }

// Inherit returns the statements that copy the entries of some columns from another version, unless they are kept.
func (l List) Inherit(parent List, columns []string) (statements []string) {
	const insert = "INSERT INTO %s (version, %s) SELECT %d, %[2]s FROM %[1]s WHERE %[4]s"
	for _, column := range columns {
		if l.home(column) == l.Version {
			statements = append(statements, fmt.Sprintf(insert, l.Table(), entryColumns, l.Version, parent.ofColumns(column)))
		}
	}
	return statements
}

// statementRows is the largest number of entries in a statement.
const statementRows = 200

// Write replaces entries of a column, by the hashes of their rows. A nil entry is only removed.
func (l List) Write(ctx context.Context, c sqltable.Conn, column string, entries map[string]*Entry) error {
	var hashes, rows, statements []string
	for hash, e := range entries {
		hashes = append(hashes, hash)
		if e != nil {
			rows = append(rows, fmt.Sprintf("(%d, '%s', '%s', %s, %s, %d)",
				l.home(column), column, hash, l.Dialect.QuoteText(e.Reason), l.Dialect.QuoteText(e.Key), e.Since.UnixMilli()))
		}
	}
	for some := range slices.Chunk(hashes, statementRows) {
		statements = append(statements, fmt.Sprintf("%s AND row_hash IN ('%s')", l.remove(l.ofColumns(column)), strings.Join(some, "', '")))
	}
	for some := range slices.Chunk(rows, statementRows) {
		statements = append(statements, fmt.Sprintf("INSERT INTO %s (version, %s) VALUES %s", l.Table(), entryColumns, strings.Join(some, ", ")))
	}
	return sqltable.ExecAll(ctx, c, statements...)
}

// Columns returns the columns that have entries. It reads one entry of each.
func (l List) Columns(ctx context.Context, c sqltable.Conn) (all []string, _ error) {
	const next = "SELECT coalesce(min(source_column), '') FROM %s WHERE version = %d AND source_column > '%s'"
	for _, home := range append(slices.Compact(slices.Sorted(maps.Values(l.Kept))), l.Version) {
		for last := ""; ; {
			if err := sqltable.First(ctx, c, fmt.Sprintf(next, l.Table(), home, last), &last); err != nil {
				return nil, err
			}
			if last == "" {
				break
			}
			if l.home(last) == home {
				all = append(all, last)
			}
		}
	}
	return all, nil
}
