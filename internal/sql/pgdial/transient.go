package pgdial

import (
	"cmp"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

const (
	readOnlyCode  = "25006"
	pgbouncerCode = "08P01" // PgBouncer has it for all its errors
	internalCode  = "XX000" // the proxies of Neon and Supabase have it for theirs
)

// Transient reports whether an error of PostgreSQL, or of the connection to it, may pass without a change to the program.
func Transient(err error) bool {
	if errors.Is(err, connlimit.ErrFull) || errors.Is(err, connlimit.ErrRefused) {
		return true
	}
	answer, is := errors.AsType[*pgconn.PgError](err)
	if !is {
		return Unreachable(err)
	}

	fatal := cmp.Or(answer.SeverityUnlocalized, answer.Severity) == "FATAL"
	switch answer.Code {
	case "40002", "57P04": // a deferred constraint, a dropped database
		return false
	case "55000": // a database that takes no connections for now; otherwise an object in the wrong state
		return fatal
	case internalCode: // within a session, it is a fault of the server itself
		return (atLogin(err) || fatal) && !Mistaken(err)
	}

	// Connections, conflicts, resources, locks, shutdowns, disks, old snapshots, foreign servers and timeouts.
	passing := []string{"08", "40", "53", "55", "57", "58", "72", "HV", "25P03", "25P04", readOnlyCode}
	return slices.ContainsFunc(passing, func(code string) bool { return strings.HasPrefix(answer.Code, code) })
}

// Mistaken reports whether a proxy has refused a wrong address. A start need not wait for that to pass.
func Mistaken(err error) bool {
	return proxySays(err, "authentication failed", "no such", "does not exist", "user not found", "unsupported", "SSL required", "not allowed", "login rejected")
}

func refusesLogin(err error) bool {
	return strings.HasPrefix(sqltable.SQLState(err), "28") || proxySays(err, "authentication failed")
}

// isFull reports whether a server or its proxy may take no more connections.
func isFull(err error) bool {
	code := sqltable.SQLState(err)
	return code == "53300" || code == internalCode && Transient(err) && !refusesLogin(err) || proxySays(err, "no more connections")
}

func atLogin(err error) bool {
	_, is := errors.AsType[*pgconn.ConnectError](err)
	return is
}

func proxySays(err error, texts ...string) bool {
	answer, is := errors.AsType[*pgconn.PgError](err)
	if !is || answer.Code != pgbouncerCode && answer.Code != internalCode {
		return false
	}
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(answer.Message, text) })
}

// Unreachable reports whether an error means that the connection has failed, or has found no primary.
func Unreachable(err error) bool {
	if _, is := errors.AsType[net.Error](err); is {
		return true
	}
	passing := []error{
		io.EOF, io.ErrUnexpectedEOF, pgconn.ErrConnClosed, driver.ErrBadConn, sql.ErrConnDone,
		pgconn.ErrReadOnlyConnection, pgconn.ErrStandbyConnection, // no host is the primary during a failover
	}
	return slices.ContainsFunc(passing, func(known error) bool { return errors.Is(err, known) })
}
