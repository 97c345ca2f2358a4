package pgstream

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Identify returns the position up to which the source has flushed its WAL.
func Identify(ctx context.Context, conn *pgconn.PgConn) (capture.Position, error) {
	system, err := pglogrepl.IdentifySystem(ctx, conn)
	if err != nil {
		return capture.Position{}, fmt.Errorf("identify the source: %w", err)
	}
	now := capture.Position{System: system.SystemID, Database: system.DBName, Timeline: system.Timeline, LSN: capture.LSN(system.XLogPos)}
	if now.Started, err = value(ctx, conn, "SELECT extract(epoch FROM pg_postmaster_start_time())"); err != nil {
		return now, fmt.Errorf("identify the source: %w", err)
	}
	recovered, err := value(ctx, conn, "SELECT coalesce(pg_last_wal_replay_lsn(), '0/0')")
	if unavailable(err) {
		return now, nil // as after a clean start, the stream must show a restore
	}
	if err != nil {
		return now, fmt.Errorf("identify the source: %w", err)
	}
	now.Recovered, err = capture.ParseLSN(recovered)
	return now, err
}

// DryRun runs the queries that come before a stream, without a slot.
func DryRun(ctx context.Context, conn *pgconn.PgConn) error {
	if _, err := Identify(ctx, conn); err != nil {
		return err
	}
	if _, err := Claim(ctx, conn, "dry run"); err != nil {
		return err
	}
	return conn.Exec(ctx, senderSQL).Close()
}

// unavailable reports whether a provider has removed or forbidden a function or a file, as Aurora does.
func unavailable(err error) bool {
	return slices.Contains([]string{"0A000", "42883", "42501", "58P01"}, sqltable.SQLState(err))
}

// Passed reports whether a source that is now at one position may have been at another. Only its stream can prove that.
func Passed(ctx context.Context, conn *pgconn.PgConn, now, then capture.Position) (bool, error) {
	if then.System != now.System || then.Database != now.Database || then.Timeline > now.Timeline {
		return false, nil
	}
	// A server that starts from a snapshot of its disk keeps its timeline, and writes other WAL at the same positions.
	if !now.SameRun(then) && now.Recovered != 0 && now.Recovered < then.LSN {
		return false, nil
	}
	if then.Timeline == now.Timeline {
		return then.LSN <= now.LSN, nil
	}
	history, err := pglogrepl.TimelineHistory(ctx, conn, now.Timeline)
	if unavailable(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the history of the source's timeline: %w", err)
	}
	for line := range strings.Lines(string(history.Content)) {
		// A line has an earlier timeline, the position at which it was left, and a reason.
		if fields := strings.Fields(line); len(fields) >= 2 && fields[0] == strconv.Itoa(int(then.Timeline)) {
			left, err := capture.ParseLSN(fields[1])
			return then.LSN <= left, err
		}
	}
	return false, nil
}

// value runs a query that returns one value.
func value(ctx context.Context, conn *pgconn.PgConn, query string) (string, error) {
	results, err := conn.Exec(ctx, query).ReadAll()
	if err != nil {
		return "", err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 {
		return "", errMalformed
	}
	return string(results[0].Rows[0][0]), nil
}
