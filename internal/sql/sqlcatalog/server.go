package sqlcatalog

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// ReadOnly reports whether the server is a replica, or was made read-only for all users.
func (c Catalog) ReadOnly(ctx context.Context) (bool, error) {
	found, err := c.value(ctx, byDialect{
		sqldialect.SQLite: `SELECT ''`,
		sqldialect.PostgreSQL: `SELECT 'x' FROM pg_settings WHERE name = 'default_transaction_read_only'
			AND (pg_is_in_recovery() OR setting = 'on' AND source IN ('configuration file', 'database'))`,
		sqldialect.MySQL: `SELECT 'x' FROM DUAL WHERE CONCAT(@@read_only) NOT IN ('0', 'OFF') OR @@innodb_read_only`,
	}[c.dialect])
	return found != "", err
}

// AwaitsStandby reports whether commits wait for a synchronous standby that is missing or stands still.
func (c Catalog) AwaitsStandby(ctx context.Context) (bool, error) {
	found, err := c.value(ctx, byDialect{
		sqldialect.SQLite: `SELECT ''`,
		sqldialect.PostgreSQL: `SELECT 'x' WHERE NOT pg_is_in_recovery() AND current_setting('synchronous_standby_names') <> '' AND (
			current_setting('synchronous_commit') NOT IN ('off', 'local') AND NOT EXISTS (SELECT FROM pg_stat_replication)
			OR EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '3 s'))`,
		sqldialect.MySQL: `SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%' AND time >= 3 LIMIT 1`,
	}[c.dialect])
	return found != "", err
}

// Blocked returns the ID of a session whose statement mentions a name, has run for some time, and waits for
// a lock. It is "" if the user sees none.
func (c Catalog) Blocked(ctx context.Context, name string, age time.Duration) (string, error) {
	if c.dialect == sqldialect.SQLite {
		return "", nil
	}
	return c.value(ctx, byDialect{
		sqldialect.PostgreSQL: `SELECT pid::text FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'
			AND strpos(query, $1) > 0 AND query_start < now() - make_interval(secs => $2)`,
		sqldialect.MySQL: `SELECT id FROM information_schema.processlist WHERE db = DATABASE() AND state LIKE 'Waiting for%lock' AND INSTR(info, ?) AND time >= ?`,
	}[c.dialect], name, age.Seconds())
}
