// Package readtx runs short read-only transactions with few round trips and little parsing. Each has
// one snapshot. The package remembers prepared statements, and never a result.
package readtx

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// preparedMax is the number of prepared statements at which all are dropped.
const preparedMax = 128

// Statement is a statement with the receiver of its rows.
type Statement struct {
	SQL  string
	Args []any
	Read func(sqltable.Scanner) error // nil discards the rows
	// Quick says that the statement is frequent, and reads few rows whatever its arguments are.
	// It may be prepared, and SQLite does not interrupt it.
	Quick bool
	// Last says that the transaction may end after the statements of this call.
	Last bool
}

// Tx is a transaction. One goroutine uses it, and calls Close in the end.
type Tx interface {
	sqltable.Handle
	// Run runs statements in their order, and stops at the first error.
	Run(context.Context, ...Statement) error
	Close(context.Context)
}

// Pool begins transactions. Its methods may be called concurrently.
type Pool struct {
	*sql.DB
	Dialect sqldialect.Dialect

	statements statements
}

// Snapshot begins a transaction.
func (p *Pool) Snapshot(ctx context.Context) (Tx, error) {
	if p.Dialect == sqldialect.PostgreSQL {
		return beginPipeline(ctx, p.DB)
	}
	p.statements.prepareWanted(ctx, p.DB)
	tx, err := sqltable.BeginSnapshot(ctx, p.DB, p.Dialect)
	return serial{tx, p}, err
}

// Quick returns a connection whose queries are [Statement.Quick].
func Quick(tx Tx) sqltable.Conn { return quick{sqltable.Standard(tx), tx} }

type quick struct {
	sqltable.Conn
	tx Tx
}

func (q quick) Query(ctx context.Context, query string, args []any, read func(sqltable.Scanner) error) error {
	return q.tx.Run(ctx, Statement{SQL: query, Args: args, Read: read, Quick: true})
}
