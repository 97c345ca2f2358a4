package sqltable

import (
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

var noTimeouts = map[sqldialect.Dialect][]string{
	sqldialect.PostgreSQL: {"SELECT set_config(name, '0', true) FROM pg_settings " +
		"WHERE name IN ('statement_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout')"},
	sqldialect.MySQL: {"SET SESSION wait_timeout = 2000000, sql_big_selects = 1 /*!80000 , max_execution_time = 0 */ " +
		"/*M! , max_statement_time = 0, idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0 */"},
}

// BeginUntimedSnapshot is like [BeginSnapshot], for a transaction that reads large tables, and is idle while its
// caller computes. On MySQL and MariaDB, the settings stay with the connection, so the pool must be the caller's own.
func BeginUntimedSnapshot(ctx context.Context, db *sql.DB, d sqldialect.Dialect) (*sql.Tx, error) {
	tx, err := BeginSnapshot(ctx, db, d)
	if err != nil {
		return nil, err
	}
	if err := ExecAll(ctx, Standard(tx), noTimeouts[d]...); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return tx, nil
}
