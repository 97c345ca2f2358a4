package logdb

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// NoWriterError means that the role has no privilege to write the log. It may be able to read.
type NoWriterError struct{ error }

// ReadOnly returns [Options.ReadOnly].
func (db *DB) ReadOnly() bool { return db.readOnly }

// Refusals is readable after a read-only session has refused a write. It is for one receiver.
func (db *DB) Refusals() <-chan struct{} { return db.refusals }

// RefusesWrites tries a write that changes nothing, on both kinds of connection, because older sessions may have other
// settings. If the database does not answer, it returns the previous result.
func (db *DB) RefusesWrites(ctx context.Context, previous bool) bool {
	ctx, cancel := context.WithTimeout(ctx, searchMax)
	defer cancel()

	query := db.SQL("DELETE FROM {schema}.leases WHERE false")
	_, pooled := db.Pool().Exec(ctx, query)
	_, urgent := db.Urgent().Exec(ctx, query)
	return isRefusal(pooled) || isRefusal(urgent) || previous && urgent != nil
}

func isRefusal(err error) bool { return sqltable.SQLState(err) == "25006" }

// CheckWhole makes the check of [DB.PinnedBatch] for a reader, unless the server is a standby, which can't.
func (db *DB) CheckWhole(ctx context.Context) (standby bool, _ error) {
	checked, err := db.Pool().Exec(ctx, db.SQL("SELECT {schema}.require_log($1::text) WHERE NOT pg_is_in_recovery()"), db.logID)
	return checked.RowsAffected() == 0, err
}
