package main

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// database has the tables of a ledger, or those of the sinks. The demo only reads them.
type database struct {
	address string
	conn    sqltable.Conn
	dialect sqldialect.Dialect
}

func (d *demo) createDatabase(server *dbtest.Server, name string) (database, error) {
	address, err := server.CreateDatabase(name)
	if err != nil {
		return database{}, err
	}
	dialect, err := sqldb.DialectOf(address)
	if err != nil {
		return database{}, err
	}
	pool, err := sqldb.Open(address)
	if err != nil {
		return database{}, err
	}

	d.onClose(pool.Close)
	return database{address, sqltable.Standard(pool), sqldialect.Of(dialect)}, nil
}

// marks returns the high-water mark of a view in each partition.
func (db database) marks(ctx context.Context, view string) (ids []waltz.ID, _ error) {
	marks, err := viewstate.On(db.conn, db.dialect).MarksOfVersions(ctx, view)
	if err != nil {
		return nil, err
	}
	if len(marks) != partitions {
		return nil, fmt.Errorf("view %s has %d high-water marks, and not %d", view, len(marks), partitions)
	}

	for _, m := range marks {
		ids = append(ids, m.HighWaterMark)
	}
	return ids, nil
}

// balance returns what a ledger's table has for an account.
func (db database) balance(ctx context.Context, account int) (minor int64, _ error) {
	err := sqltable.First(ctx, db.conn, fmt.Sprint("SELECT coalesce(sum(amount_minor), 0) FROM postings WHERE account_id = ", account), &minor)
	return minor, err
}
