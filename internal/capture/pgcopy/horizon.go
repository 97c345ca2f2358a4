package pgcopy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
)

// inserted is the end of the last WAL record. At the start of a page, PostgreSQL reports the position after
// the page's header, which no flush and no stream reaches until more is written. The first page of a
// segment has a header of 40 bytes, and the others have 24.
const inserted = `(SELECT lsn - CASE WHEN within IN (24, 40) AND (within = 24 OR (lsn - '0/0') % segment = 40) THEN within ELSE 0 END
	FROM (SELECT lsn, (lsn - '0/0') % current_setting('wal_block_size')::int AS within,
		pg_size_bytes(current_setting('wal_segment_size')) AS segment FROM pg_current_wal_insert_lsn() lsn) wal)`

// requestFlush takes a transaction ID if some WAL is not flushed. The commit then makes the source flush it.
const requestFlush = "SELECT pg_current_xact_id() WHERE pg_current_wal_flush_lsn() < " + inserted

// Horizon returns a position at or after the end of each transaction that a read has seen so far.
// The source will flush it soon, so a stream will reach it.
func Horizon(ctx context.Context, conn *pgx.Conn) (capture.LSN, error) {
	horizon, _, err := horizon(ctx, conn)
	return horizon, err
}

// FlushedHorizon is like Horizon, and waits until the source has flushed it. After that, a crash can't
// undo what was read. Asynchronous commits are visible earlier.
func FlushedHorizon(ctx context.Context, conn *pgx.Conn) (capture.LSN, error) {
	horizon, flushed, err := horizon(ctx, conn)
	pauses := retry.Backoff{Min: time.Millisecond, Max: 20 * time.Millisecond}
	for err == nil && !flushed {
		if pauses.Wait(ctx) != nil {
			return 0, ctx.Err()
		}
		err = conn.QueryRow(ctx, "SELECT pg_current_wal_flush_lsn() >= $1::text::pg_lsn", horizon.String()).Scan(&flushed)
	}
	return horizon, err
}

func horizon(ctx context.Context, conn *pgx.Conn) (_ capture.LSN, flushed bool, err error) {
	const query = `SELECT lsn::text, CASE WHEN pg_current_wal_flush_lsn() >= lsn THEN true ELSE pg_current_xact_id() IS NULL END
		FROM ` + inserted + ` wal(lsn)`
	var text string
	if err := conn.QueryRow(ctx, query).Scan(&text, &flushed); err != nil {
		return 0, false, fmt.Errorf("read the source's position: %w", err)
	}
	lsn, err := capture.ParseLSN(text)
	return lsn, flushed, err
}

// SameServer returns an error unless two connections lead to one server. During a failover, an address
// may lead to either of two primaries, and the positions of one mean nothing for the rows of the other.
func SameServer(ctx context.Context, a, b *pgx.Conn) error {
	var started [2]time.Time
	for i, conn := range []*pgx.Conn{a, b} {
		if err := conn.QueryRow(ctx, "SELECT pg_postmaster_start_time()").Scan(&started[i]); err != nil {
			return err
		}
	}
	if !started[0].Equal(started[1]) {
		return errors.New("the address of the source leads to two servers")
	}
	return nil
}
