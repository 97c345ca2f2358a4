package logdb

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

// Server describes the server that has the log now.
type Server struct {
	Version     string    // such as 18.1
	Started     time.Time // differs between any two running servers
	Synchronous bool      // commits wait for a standby
	Provider    bool      // its provider makes commits durable
	Fsync       bool
	Standby     bool
	ReadOnly    bool // for all roles
}

// Describe asks the server who it is. It needs no privilege.
func (db *DB) Describe(ctx context.Context) (Server, error) {
	const query = `SELECT split_part(current_setting('server_version'), ' ', 1), pg_postmaster_start_time(),
		current_setting('synchronous_standby_names') <> '', $1::boolean OR ` + isNeon + `, current_setting('fsync')::bool, pg_is_in_recovery(),
		setting::bool AND source NOT IN ('user', 'database user', 'client', 'session') FROM pg_settings WHERE name = 'default_transaction_read_only'`
	rows, _ := db.Urgent().Query(ctx, query, db.provider) // the rows have the error
	server, err := pgx.CollectOneRow(rows, pgx.RowToStructByPos[Server])
	return server, pgdial.OneLine(err)
}

// isNeon is true on Neon, which runs with fsync=off, because commits wait for a quorum of its own storage servers.
const isNeon = `(current_setting('neon.timeline_id', true) <> '' AND current_setting('synchronous_standby_names') = 'walproposer') IS TRUE`

// checkServer returns an error if a log would not be safe on the server.
func (db *DB) checkServer(ctx context.Context, conn *pgdial.Conn) error {
	if err := conn.Server().CheckVersion(); err != nil {
		return err
	}

	var fsync, neon bool
	if err := conn.QueryRow(ctx, "SELECT current_setting('fsync')::bool, "+isNeon).Scan(&fsync, &neon); err != nil {
		return err
	}

	db.neon.Store(neon)
	if fsync || neon || db.provider || db.readOnly {
		return nil
	}
	return fmt.Errorf("%w if your provider promises that commits are durable without it, add durability=provider to the address", errFsync)
}
