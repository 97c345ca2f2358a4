// Package catalog asks a database about the columns of a service's own tables.
package catalog

import (
	"context"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sqltable"
)

// Column is a column of a table or of a view.
type Column struct {
	Table, Name string
	Type        string // as in CREATE TABLE, such as varchar(20)
	Base        string // the same in small letters, without a size, such as varchar
	Length      int    // of a text, in characters; 0 if there is no limit
	Digits      int    // of a decimal number, before its point; -1 if there is no limit
	Charset     string
	Collation   string // as in CREATE TABLE; "" if the type has none, and on SQLite
	Folding     bool   // on PostgreSQL: the collation is not deterministic
	Enum        bool
	Permanent   bool // on MySQL: a rollback does not undo changes of its table
}

// A domain counts as its base type. The table is the one that a query of the service would find.
const postgresColumns = `
SELECT c.relname::text, a.attname::text, format_type(t.oid, m.size), format_type(t.oid, -1),
	CASE WHEN t.typname IN ('varchar', 'bpchar') AND m.size > 4 THEN m.size - 4 ELSE 0 END::text,
	CASE WHEN t.typname = 'numeric' AND m.size > 4 THEN greatest(0, ((m.size - 4) >> 16) - ((m.size - 4) & 65535)) ELSE -1 END::text,
	CASE WHEN o.oid IS NULL THEN '' ELSE current_setting('server_encoding') END,
	coalesce(o.collnamespace::regnamespace::text || '.' || quote_ident(o.collname), ''),
	concat(CASE WHEN NOT o.collisdeterministic THEN 'f' END, CASE WHEN t.typtype = 'e' THEN 'e' END)
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
	JOIN pg_type d ON d.oid = a.atttypid JOIN pg_type t ON t.oid = CASE WHEN d.typtype = 'd' THEN d.typbasetype ELSE d.oid END
	CROSS JOIN LATERAL (SELECT greatest(a.atttypmod, d.typtypmod) AS size) m LEFT JOIN pg_collation o ON o.oid = a.attcollation
WHERE `

const mysqlColumns = `
SELECT c.table_name, c.column_name, c.column_type, c.data_type, COALESCE(c.character_maximum_length, 0),
	IF(c.data_type = 'decimal', c.numeric_precision - c.numeric_scale, -1), COALESCE(c.character_set_name, ''), COALESCE(c.collation_name, ''),
	IF(c.data_type IN ('enum', 'set'), 'e', '')
FROM information_schema.columns c WHERE `

const mysqlPermanent = `
SELECT t.table_name FROM information_schema.tables t JOIN information_schema.engines e ON e.engine = t.engine
WHERE t.table_schema = DATABASE() AND t.table_type = 'BASE TABLE' AND e.transactions <> 'YES'`

// All returns the columns of all tables that a query finds without a schema, except for those of Waltz. It is not for SQLite.
func All(ctx context.Context, c sqltable.Conn, d sqltable.Dialect) ([]Column, error) {
	if d == sqltable.PostgreSQL {
		return columns(ctx, c, postgresColumns+`c.relkind IN ('r', 'p') AND c.relnamespace <> 'pg_catalog'::regnamespace AND pg_table_is_visible(c.oid) AND left(c.relname, 6) <> 'waltz_'`)
	}
	all, err := columns(ctx, c, mysqlColumns+`c.table_schema = DATABASE() AND LEFT(c.table_name, 6) <> 'waltz_'`)
	if err != nil {
		return nil, err
	}
	permanent, err := Texts(ctx, c, 1, mysqlPermanent)
	for _, row := range permanent {
		for i := range all {
			all[i].Permanent = all[i].Permanent || all[i].Table == row[0]
		}
	}
	return all, err
}

// Of returns the columns of a table, or none if there is no such table. schema may be "".
func Of(ctx context.Context, c sqltable.Conn, d sqltable.Dialect, schema, table string) ([]Column, error) {
	switch d {
	case sqltable.PostgreSQL:
		return columns(ctx, c, postgresColumns+`c.oid = to_regclass(concat(quote_ident(nullif($1::text, '')) || '.', quote_ident($2::text)))`, schema, table)
	case sqltable.MySQL:
		if schema != "" {
			return columns(ctx, c, mysqlColumns+`c.table_schema = ? AND c.table_name = ?`, schema, table)
		}
		return columns(ctx, c, mysqlColumns+`c.table_schema = DATABASE() AND c.table_name = ?`, table)
	default:
		return columns(ctx, c, `SELECT ?1, name, type, type, 0, -1, '', '', '' FROM pragma_table_xinfo(?1)`, table)
	}
}

func columns(ctx context.Context, c sqltable.Conn, query string, args ...any) (all []Column, _ error) {
	rows, err := Texts(ctx, c, 9, query, args...)
	for _, r := range rows {
		length, _ := strconv.Atoi(r[4]) // the query makes numbers
		digits, _ := strconv.Atoi(r[5])
		base := r[3]
		if !strings.Contains(base, `"`) {
			base = strings.ToLower(base)
		}
		all = append(all, Column{
			Table: r[0], Name: r[1], Type: r[2], Base: base, Length: length, Digits: digits, Charset: r[6], Collation: r[7],
			Folding: strings.Contains(r[8], "f"), Enum: strings.Contains(r[8], "e"),
		})
	}
	return all, err
}

// Texts returns the rows of a query with some columns, none of which is null.
func Texts(ctx context.Context, c sqltable.Conn, columns int, query string, args ...any) (all [][]string, _ error) {
	err := c.Query(ctx, query, args, func(rows sqltable.Scanner) error {
		for rows.Next() {
			row, to := make([]string, columns), make([]any, columns)
			for i := range row {
				to[i] = &row[i]
			}
			if err := rows.Scan(to...); err != nil {
				return err
			}
			all = append(all, row)
		}
		return nil
	})
	return all, err
}
