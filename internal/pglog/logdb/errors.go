package logdb

import (
	"errors"
	"fmt"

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
		"if tables of a lost log remain, bring it back with waltz restore or the database's backup; "+
		"for a new log, omit log-key, and start a service or a gateway, or give waltz log append or log import the flag --create", e.Schema, e.Address)
}

// explain adds the place to an error of Open.
func (db *DB) explain(err error) error {
	if _, is := errors.AsType[*NoLogError](err); is {
		return err
	}
	return fmt.Errorf("open the log in %s: %w", db.address, err)
}

// refuseStandby returns errStandby if the only host is a standby. One of several
// hosts may be about to be promoted.
func refuseStandby(err error, c *pgconn.Config) error {
	if errors.Is(err, pgconn.ErrStandbyConnection) && !pgdial.SeveralHosts(c) {
		return errStandby
	}
	return err
}
