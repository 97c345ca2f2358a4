package tables

import (
	"context"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Batch is an SQL transaction of an applier for partition 0, in any kind of database.
type Batch struct {
	layout Layout
	w      writer
}

// InSQLite returns the batch of a transaction.
func (l Layout) InSQLite(tx sqlite.Tx) Batch { return Batch{l, &sqliteWriter{l, inTx{tx}, tx, 0}} }

// InPostgreSQL returns the batch of a transaction.
func (l Layout) InPostgreSQL(tx *postgres.Tx) Batch { return Batch{l, &postgresWriter{l, tx, 0}} }

// InMySQL returns the batch of a transaction.
func (l Layout) InMySQL(tx *mysql.Tx) Batch { return Batch{l, &mysqlWriter{l, inTx{tx}, tx, 0}} }

// Apply writes changes, also to the materialized views. It may be called again for further ones.
func (b Batch) Apply(ctx context.Context, changes []rules.Change) error {
	return b.layout.apply(ctx, b.w, changes, nil)
}

// Load is like Apply, but faster for changes of mirrors that mostly put new rows.
func (b Batch) Load(ctx context.Context, changes []rules.Change) error {
	if w, is := b.w.(*postgresWriter); is {
		return b.layout.apply(ctx, postgresLoader{w}, changes, nil)
	}
	return b.Apply(ctx, changes)
}

// Conn returns the transaction, for other statements.
func (b Batch) Conn() sqltable.Conn { return conn{b.w} }

// Unlimit lifts PostgreSQL's limits on the time of the transaction and of its statements.
func (b Batch) Unlimit(ctx context.Context) error {
	if b.layout.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	return upkeep.ExecAll(ctx, b.Conn(), "SELECT set_config(name, '0', true) FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout')")
}
