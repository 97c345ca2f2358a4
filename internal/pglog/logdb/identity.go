package logdb

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/primary/pgfollow"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Identify implements [identity.Database]. It only reads, and fails on an older history than this process has seen.
func (db *DB) Identify(ctx context.Context) (f identity.Facts, record []byte, version int64, err error) {
	// A statement needs the privileges of all its functions, even of those that it does not call.
	var seesSystem, seesTimeline bool
	if err := db.Urgent().QueryRow(ctx, "SELECT "+pgfollow.SeesSystem+", "+pgfollow.SeesTimeline).Scan(&seesSystem, &seesTimeline); err != nil {
		return f, nil, version, pgdial.OneLine(err)
	}
	system, timeline := "''", "0"
	if seesSystem {
		system = pgfollow.System
	}
	if seesTimeline {
		timeline = pgfollow.Timeline
	}

	query := db.SQL(`SELECT ` + system + `, coalesce(` + timeline + `, 0), oid || '/' || $2::text,
		current_setting('server_version_num')::int / 10000 || '/' || to_regclass('{schema}.metadata')::oid,
		pg_postmaster_start_time(), pg_is_in_recovery(), now(), value, coalesce(version, -1), coalesce(current_setting('neon.timeline_id', true), ''),
		EXISTS (SELECT FROM unnest(ARRAY['', '_time', '_lsn', '_xid', '_name']) AS kind WHERE current_setting('recovery_target' || kind, true) <> '')
		FROM pg_database LEFT JOIN {schema}.metadata ON key = $1 WHERE datname = current_database()`)
	var started time.Time
	row := db.Urgent().QueryRow(ctx, query, identity.Key, db.schema)
	if err := row.Scan(&f.System, &f.Timeline, &f.Schema, &f.Tables, &started, &f.Standby, &f.Now, &record, &version, &f.Branch, &f.Rewound); err != nil {
		return f, nil, version, pgdial.OneLine(err)
	}

	f.Run = runOf(started)
	f.Endpoint = db.Endpoint()
	return f, record, version, db.client.Follower().Note(pgfollow.History{System: f.System, Timeline: f.Timeline})
}

// runOf names the run of a server by its start.
func runOf(started time.Time) string { return fmt.Sprint(started.UnixMicro()) }

// CheckPresent implements [identity.Database]. pg_restore may still load other tables after those of the log.
func (db *DB) CheckPresent(ctx context.Context) error {
	const query = `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'pg_restore')
		FROM {schema}.require_log($1::text)`
	var restoring bool
	err := pgdial.OneLine(db.Pool().QueryRow(ctx, db.SQL(query), db.logID).Scan(&restoring))
	if restoring {
		return fmt.Errorf("%w: pg_restore is running", identity.ErrMissing)
	}

	// The database, the schema, a function or a table is missing, or require_log objects.
	if slices.Contains([]string{"3D000", "3F000", "42883", "42P01", "P0001"}, sqltable.SQLState(err)) {
		return fmt.Errorf("%w: %w", identity.ErrMissing, err)
	}
	return err
}

// Pin names the log that this process uses. Call it before any concurrent use of [DB.PinnedBatch].
func (db *DB) Pin(logID string) { db.logID = logID }

// PinnedBatch returns a new batch, which fails on an older history. After [DB.Pin], it also fails
// if the schema has another log, or is being restored.
func (db *DB) PinnedBatch() *pgx.Batch {
	batch := db.guardedBatch()
	if db.logID != "" {
		batch.Queue(db.SQL("SELECT {schema}.require_log($1::text)"), db.logID)
	}
	return batch
}

// Endpoint returns the parts of the address that choose the database.
func (db *DB) Endpoint() string { return pgdial.Endpoint(db.config.Pool.ConnConfig) }

// AppendBatch returns a new batch that fails on an older history, to which only a pooler can lead a connection.
func (db *DB) AppendBatch() *pgx.Batch {
	if db.direct.Load() {
		return &pgx.Batch{}
	}
	return db.guardedBatch()
}

func (db *DB) guardedBatch() *pgx.Batch {
	batch := &pgx.Batch{}
	for _, guard := range db.client.Follower().Guards() {
		batch.Queue(guard)
	}
	return batch
}
