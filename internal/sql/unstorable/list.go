package unstorable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// List has the entries of one version of a sink. All versions share a table.
type List struct {
	Dialect sqldialect.Dialect
	Sink    string
	Version int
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

func (l List) rows() string { return fmt.Sprintf("%s WHERE version = %d", l.Table(), l.Version) }

// Forget returns the statement that removes all entries.
func (l List) Forget() string { return "DELETE FROM " + l.rows() }

// ForgetTable returns the statement that removes the entries of a table.
func (l List) ForgetTable(table int64) string {
	return fmt.Sprintf("%s AND source_column LIKE '%d.%%'", l.Forget(), table)
}

// Inherit returns the statement that copies the entries of some columns from another version.
func (l List) Inherit(parent int, columns []string) string {
	return fmt.Sprintf("INSERT INTO %s (version, %s) SELECT %d, %[2]s FROM %[1]s WHERE version = %[4]d AND source_column IN ('%s')",
		l.Table(), entryColumns, l.Version, parent, strings.Join(columns, "', '"))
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
				l.Version, column, hash, l.Dialect.QuoteText(e.Reason), l.Dialect.QuoteText(e.Key), e.Since.UnixMilli()))
		}
	}
	for some := range slices.Chunk(hashes, statementRows) {
		statements = append(statements, fmt.Sprintf("%s AND source_column = '%s' AND row_hash IN ('%s')", l.Forget(), column, strings.Join(some, "', '")))
	}
	for some := range slices.Chunk(rows, statementRows) {
		statements = append(statements, fmt.Sprintf("INSERT INTO %s (version, %s) VALUES %s", l.Table(), entryColumns, strings.Join(some, ", ")))
	}
	return sqltable.ExecAll(ctx, c, statements...)
}

// Columns returns the columns that have entries. It reads one entry of each.
func (l List) Columns(ctx context.Context, c sqltable.Conn) (all []string, _ error) {
	for last := ""; ; all = append(all, last) {
		query := fmt.Sprintf("SELECT coalesce(min(source_column), '') FROM %s AND source_column > '%s'", l.rows(), last)
		if err := sqltable.First(ctx, c, query, &last); err != nil || last == "" {
			return all, err
		}
	}
}
