package logdb

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

var (
	errStandby      = errors.New("the server is a standby: use the address of the primary, or list all hosts, as in postgres://one,two/database")
	errFsync        = errors.New("the server runs with fsync=off, so a crash could destroy the log: run ALTER SYSTEM SET fsync = on; SELECT pg_reload_conf();")
	errUnreplicated = errors.New("the wait for the synchronous standby was canceled, so only the primary may have the commit")
)

// NoLogError means that a database has no log in a schema.
type NoLogError struct {
	Address string // of the database, without the password
	Schema  string
}

func (e *NoLogError) Error() string {
	return fmt.Sprintf("there is no log in the schema %s of %s: check the address and its log-schema; "+
		"if tables of a lost log remain, bring it back with waltz restore or the database's backup; for a new log, start a writer", e.Schema, e.Address)
}

// explain adds the place to an error of Open.
func (db *DB) explain(err error) error {
	if _, is := errors.AsType[*NoLogError](err); is {
		return err
	}
	return fmt.Errorf("open the log in %s: %w", db.address, err)
}

// refuseStandby makes an error of connecting final if the only host is a standby. One of several
// hosts may be about to be promoted.
func refuseStandby(err error, c *pgconn.Config) error {
	if errors.Is(err, pgconn.ErrStandbyConnection) && !pgdial.SeveralHosts(c) {
		return errStandby
	}
	return err
}

// Transient reports whether an error of the database, or of the connection to it, may pass by itself.
func Transient(err error) bool {
	answer, is := errors.AsType[*pgconn.PgError](err)
	if !is {
		return pgdial.Unreachable(err)
	}
	if answer.Code == "08P01" { // PgBouncer has this code for all its errors
		mistakes := []string{"authentication failed", "no such", "does not exist", "unsupported", "SSL required", "not allowed", "login rejected"}
		return !slices.ContainsFunc(mistakes, func(text string) bool { return strings.Contains(answer.Message, text) })
	}
	// Connections, conflicts, resources, shutdowns and timeouts.
	passing := []string{"08", "40", "53", "57", "55P03", "25P03", "25P04"}
	return slices.ContainsFunc(passing, func(code string) bool { return strings.HasPrefix(answer.Code, code) })
}
