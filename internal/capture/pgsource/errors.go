package pgsource

import (
	"context"
	"errors"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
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
	wrongAddress := pgdial.Mistaken(err) && !errors.Is(err, connlimit.ErrRefused)
	mayPass := errors.Is(err, errOvertaken) || errors.Is(err, ErrStandby) || pgdial.Transient(err)
	return mayPass && !wrongAddress && !errors.Is(err, context.Canceled)
}

// Closing reports whether a failure to connect may mean that the source is shutting down. A proxy does not
// pass on the server's answer, but refuses or ends the connection.
func Closing(err error) bool {
	if code := sqltable.SQLState(err); code != "" {
		return code == codeCannotConnect || strings.HasPrefix(code, "08")
	}
	return Transient(err) && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, connlimit.ErrRefused)
}
