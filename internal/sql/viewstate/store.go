package viewstate

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// The names of the tables, for messages and for the catalog.
const (
	MarksTable      = "waltz_high_water_marks"
	KeysTable       = "waltz_keys"
	LettersTable    = "waltz_dead_letters"
	MetadataTable   = "waltz_service_records"
	StatementsTable = "waltz_service_tables"
	KindsTable      = "waltz_service_kinds"
	NamesTable      = "waltz_service_names"
	FailuresTable   = "waltz_reaction_errors"
)

// OwnerRemedy says what to do if one of Waltz's tables, or a privilege on it, is missing.
const OwnerRemedy = `as the owner of the database, run "waltz migrate up", and then the SQL that "waltz migrate grants --user NAME" prints`

// Probe fails unless the user may read one of Waltz's tables.
func (s Store) Probe(ctx context.Context, table string) error {
	return s.conn.Query(ctx, "SELECT 1 FROM "+table+" WHERE 1 = 0", nil, sqltable.Scanner.Err)
}

// ServiceTables returns the tables that only services use.
func ServiceTables() []string {
	return []string{MetadataTable, StatementsTable, KindsTable, NamesTable, FailuresTable}
}

// View identifies a view in its database.
type View struct {
	Name    string
	Version int
}

// Service returns the view of a service. Its version is always 1, because each Version of a service
// has a separate schema, database or file.
func Service(name string) View { return View{Name: name, Version: 1} }

// Store reads and changes Waltz's tables through one connection.
type Store struct {
	conn    sqltable.Conn
	dialect sqldialect.Dialect
}

// On returns the store behind a connection. It costs nothing.
func On(c sqltable.Conn, d sqldialect.Dialect) Store { return Store{c, d} }

// write completes a statement for the dialect. MySQL reserves the word partition.
func (s Store) write(statement string) string {
	return s.dialect.Placeholders(strings.ReplaceAll(statement, "{partition}", s.dialect.Quote("partition")))
}

// each is [sqltable.Each] for a query of a table.
func (s Store) each(ctx context.Context, table, query string, args, into []any, row func()) error {
	if err := sqltable.Each(ctx, s.conn, s.write(query), args, into, row); err != nil {
		return fmt.Errorf("read %s: %w", table, err)
	}
	return nil
}

func (s Store) exec(ctx context.Context, table, statement string, args ...any) error {
	if err := s.conn.Exec(ctx, s.write(statement), args...); err != nil {
		return fmt.Errorf("write %s: %w", table, err)
	}
	return nil
}

// list returns the placeholders for n values, which must be at least one.
func list(n int) string { return "?" + strings.Repeat(",?", n-1) }
