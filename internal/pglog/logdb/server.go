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
}

// Describe asks the server who it is. It needs no privilege.
func (db *DB) Describe(ctx context.Context) (Server, error) {
	const query = `SELECT split_part(current_setting('server_version'), ' ', 1), pg_postmaster_start_time(),
		current_setting('synchronous_standby_names') <> ''`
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
