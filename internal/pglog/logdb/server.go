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
	SystemID    string    // standbys and other physical copies have the same one
	Started     time.Time // differs between any two running servers
	Database    string
	DatabaseOID uint32
	Synchronous bool // commits wait for a standby
}

// Describe asks the server who it is. It needs no privilege.
func (db *DB) Describe(ctx context.Context) (Server, error) {
	const query = `SELECT split_part(current_setting('server_version'), ' ', 1), system_identifier::text, pg_postmaster_start_time(),
		datname::text, oid, current_setting('synchronous_standby_names') <> ''
		FROM pg_control_system(), pg_database WHERE datname = current_database()`
	rows, _ := db.urgent.Query(ctx, query) // the rows have the error
	server, err := pgx.CollectOneRow(rows, pgx.RowToStructByPos[Server])
	return server, pgdial.OneLine(err)
}

// versionMin is the oldest supported release of PostgreSQL, as for views.
const versionMin = 14

// checkServer returns an error if a log would not be safe on the server.
func checkServer(ctx context.Context, conn *pgx.Conn) error {
	const query = `SELECT current_setting('server_version_num')::int / 10000, pg_is_in_recovery(), current_setting('fsync')::bool`
	var version int
	var standby, fsync bool
	switch err := conn.QueryRow(ctx, query).Scan(&version, &standby, &fsync); {
	case err != nil:
		return err
	case version < versionMin:
		return fmt.Errorf("the server is PostgreSQL %d: want %d or later", version, versionMin)
	case standby:
		return errStandby
	case !fsync:
		return errFsync
	}
	return nil
}
