package pgsource

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Errors of connecting.
var (
	ErrPooler = errors.New("the address is that of a connection pooler, which can't carry a capture: use the address of PostgreSQL itself")
	// ErrStandby is transient, because a failover may promote the server.
	ErrStandby = errors.New("the server is a standby: use the address of the primary, or list all servers, as in postgres://user@a:5432,b:5432/database")
)

// ErrSlotInUse means that a slot can't be removed, because a capturer reads from it.
var ErrSlotInUse = errors.New("the replication slot is in use")

// errOvertaken means that DDL has come between an inspection and a change of the publication.
var errOvertaken = errors.New("the tables or the publication have changed meanwhile")

// SQLSTATE codes.
const (
	codeNoPrivilege     = "42501"
	codeUndefinedObject = "42704"
	codeUndefinedTable  = "42P01"
	codeUndefinedSchema = "3F000"
	codeDuplicateObject = "42710"
	codeUniqueViolation = "23505"
	codeReadOnly        = "25006"
	codeObjectInUse     = "55006"
	codeLockTimeout     = "55P03"
	codeCannotConnect   = "57P03"
	codeTooMany         = "53300"
)

// Transient reports whether an error of the source may pass by itself, so that a new connection and
// another attempt make sense.
func Transient(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) {
		return false
	}
	if errors.Is(err, errOvertaken) {
		return true
	}
	if e, is := errors.AsType[*pgconn.PgError](err); is {
		// Classes: connection, rollback, resources, operator intervention. Codes: object in use, lock timeout.
		passing := []string{"08", "40", "53", "57", codeObjectInUse, codeLockTimeout}
		lasting := []string{"08P01", "57P04"} // protocol violation, database dropped
		has := func(prefix string) bool { return strings.HasPrefix(e.Code, prefix) }
		return slices.ContainsFunc(passing, has) && !slices.ContainsFunc(lasting, has)
	}
	if _, is := errors.AsType[net.Error](err); is {
		return true
	}
	passing := []error{ErrStandby, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, pgconn.ErrConnClosed}
	return pgconn.Timeout(err) || slices.ContainsFunc(passing, func(e error) bool { return errors.Is(err, e) })
}

// Closing reports whether a failure to connect may mean that the source is shutting down. A proxy does not
// pass on the server's answer, but refuses or ends the connection.
func Closing(err error) bool {
	if code := sqltable.SQLState(err); code != "" {
		return code == codeCannotConnect || strings.HasPrefix(code, "08")
	}
	return Transient(err) && !errors.Is(err, context.DeadlineExceeded)
}
