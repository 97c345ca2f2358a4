// Package pgcopy reads the rows of captured tables: in chunks for a copy, or one by its key. It also finds the
// position that a stream must pass to have sent all that a read has seen.
package pgcopy

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Table has the statements for a table of a manifest.
type Table struct {
	// Columns are the captured columns, in the order of all rows here. The first Keys of them are the key.
	Columns []capture.Column
	Keys    int
	// Within limits chunks to the rows that a repair reads. It may be nil.
	Within *capture.Repair

	oid         uint32
	name        string
	hidesWriter bool // the role may read only some columns, and so not xmin
}

// SQLSTATE codes.
const (
	codeNoPrivilege = "42501"
	codeLocked      = "55P03"
)

// Locked reports whether a chunk has failed because its table is locked.
func Locked(err error) bool { return sqltable.SQLState(err) == codeLocked }

// NewTable prepares the reads of a table.
func NewTable(t *capture.Table) *Table {
	table := &Table{Keys: len(t.Key), oid: t.Identity.OID, name: pgx.Identifier{t.Schema, t.Name}.Sanitize()}
	for _, number := range t.Key {
		table.Columns = append(table.Columns, *t.Numbered(number))
	}
	for _, c := range t.Columns {
		if c.Since > 0 && !slices.Contains(t.Key, c.Number) {
			table.Columns = append(table.Columns, c)
		}
	}
	return table
}

// Row returns the row with a key, or nil. It also reports whether a transaction is known to have written this version.
func (t *Table) Row(ctx context.Context, conn *pgconn.PgConn, key []string, xid uint32) (row [][]byte, written bool, err error) {
	writer := "xmin"
	if t.hidesWriter {
		writer = "NULL"
	}
	query := fmt.Sprintf("%sSELECT %s, %s FROM %s WHERE %s", t.searchPath(), writer, list(t.Columns), t.name, t.compare("=", key))
	// While it waits for a partition or an index, it holds the table's lock, which that migration may need next.
	query = "SET LOCAL lock_timeout = '250ms'; " + query
	results, err := conn.Exec(ctx, query).ReadAll()
	for Locked(err) {
		results, err = conn.Exec(ctx, query).ReadAll()
	}
	if sqltable.SQLState(err) == codeNoPrivilege && !t.hidesWriter {
		t.hidesWriter = true
		return t.Row(ctx, conn, key, xid)
	}
	if err != nil {
		return nil, false, fmt.Errorf("read a row of %s: %w", t.name, err)
	}
	rows := results[len(results)-1].Rows
	if len(rows) == 0 {
		return nil, false, nil
	}
	return rows[0][1:], string(rows[0][0]) == strconv.FormatUint(uint64(xid), 10), nil
}

// Writers returns the open transactions that have changed the table. If among is not nil, it returns only those,
// and prepared ones, whose names have changed.
func (t *Table) Writers(ctx context.Context, conn *pgx.Conn, among []string) ([]string, error) {
	const query = `SELECT coalesce(array_agg(DISTINCT virtualtransaction), '{}') FROM pg_catalog.pg_locks
		WHERE locktype = 'relation' AND mode = 'RowExclusiveLock' AND granted
		AND database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())
		AND (relation = $1::oid OR relation = ANY ($2::oid[]))
		AND ($3::text[] IS NULL OR pid IS NULL OR virtualtransaction = ANY ($3))`
	// pg_partition_tree would wait for locks.
	const partitions = `WITH RECURSIVE below(oid) AS (
		SELECT inhrelid FROM pg_catalog.pg_inherits WHERE inhparent = $1::oid
		UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN below ON inhparent = below.oid)
		SELECT coalesce(array_agg(oid), '{}') FROM below`
	var below []uint32
	if err := conn.QueryRow(ctx, partitions, t.oid).Scan(&below); err != nil {
		return nil, err
	}
	var writers []string
	err := conn.QueryRow(ctx, query, t.oid, below, among).Scan(&writers)
	return writers, err
}

// searchPath returns a statement that lets comparisons find the operators of the key's types, or "".
// Without it, a citext would be sorted as citext and compared as text.
func (t *Table) searchPath() string {
	var schemas []string
	for _, c := range t.Columns[:t.Keys] {
		if c.Type.Schema != "pg_catalog" {
			schemas = append(schemas, pgx.Identifier{c.Type.Schema}.Sanitize())
		}
	}
	if schemas == nil {
		return ""
	}
	return "SET LOCAL search_path = pg_catalog, " + strings.Join(schemas, ", ") + "; "
}

// compare returns a condition that compares the key with values.
func (t *Table) compare(operator string, key []string) string {
	var columns, values []string
	for i, c := range t.Columns[:t.Keys] {
		cast := "::" + pgx.Identifier{c.Type.Schema, c.Type.Name}.Sanitize()
		if c.Type.Array {
			cast += "[]"
		}
		column := pgx.Identifier{c.Name}.Sanitize()
		if c.Type.Array || c.Type.Labels != nil {
			column += cast // their operators don't take domains
		}
		columns = append(columns, column)
		values = append(values, literal(key[i])+cast)
	}
	return fmt.Sprintf("(%s) %s (%s)", strings.Join(columns, ", "), operator, strings.Join(values, ", "))
}

// literal quotes a string, whatever standard_conforming_strings is.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

func list(columns []capture.Column) string {
	return xslices.Join(columns, ", ", func(c capture.Column) string { return pgx.Identifier{c.Name}.Sanitize() })
}

// QuoteColumn implements [capture.Quoter].
func (t *Table) QuoteColumn(number int) string {
	c := xslices.Find(t.Columns, func(c capture.Column) bool { return c.Number == number })
	return pgx.Identifier{c.Name}.Sanitize()
}

// QuoteValue implements [capture.Quoter].
func (t *Table) QuoteValue(_ int, value string) string { return literal(value) }

// filter returns the condition for t.Within. A partition is read through its table, on which the role has its rights.
func (t *Table) filter(ctx context.Context, conn *pgconn.PgConn) (string, error) {
	switch {
	case t.Within == nil:
		return "true", nil
	case t.Within.Region != nil:
		return t.Within.Region.SQL(t), nil
	}
	const query = `SELECT coalesce(
		(SELECT coalesce(pg_get_partition_constraintdef(oid), 'true') FROM pg_class WHERE oid = %d AND relispartition), 'false')`
	results, err := conn.Exec(ctx, fmt.Sprintf(query, t.Within.Relations[0])).ReadAll()
	if err != nil {
		return "", err
	}
	return "(" + string(results[0].Rows[0][0]) + ")", nil
}
