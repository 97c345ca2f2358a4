package logdb

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// A reader takes the end of a partition from its own server while the partition's owner is present there. A process
// is present for presenceTime after each renewal of its leases, however long their term is.
//
// That server may be a deposed primary. So no process acknowledges a write on a promoted standby until that standby has
// been in use for presenceTime. By then, an owner that had left the old primary is no longer present on it.
//
// Each renewal is recorded as a row of the table leases, with an empty key. Its column expires has the time of the
// renewal minus ten minutes, so that no release takes it for a live lease. The table is unlogged, so a promoted standby
// starts without such rows. Release 0.7.0 records no renewals and does not wait, so nobody is present while it has a lease.
const (
	presenceTime = 500 * time.Millisecond

	// renewalNow is the column expires of a renewal at this moment.
	renewalNow = `(now() - interval '10 min')`
	// renewedWithin is a query for the holders that have renewed their leases lately. An interval must follow.
	renewedWithin = `SELECT holder FROM {schema}.leases WHERE key = '' AND expires BETWEEN ` + renewalNow + ` - interval `
	// untilNow ends renewedWithin. It allows for renewals that have begun after the query's transaction.
	untilNow = ` AND ` + renewalNow + ` + interval '1 s'`

	// PresentKeys is a query for the announced keys of the processes that are present.
	PresentKeys = `SELECT key FROM {schema}.leases WHERE expires > now()
		AND holder = ANY (ARRAY(` + renewedWithin + `'500 ms'` + untilNow + `))
		AND ARRAY(SELECT holder FROM {schema}.leases WHERE expires > now()) <@ ARRAY(` + renewedWithin + `'2 s'` + untilNow + `)`

	// RecordRenewal is a WITH clause for the statement that renews the leases of @holder. It keeps the renewals of two seconds.
	RecordRenewal = `WITH recorded AS (INSERT INTO {schema}.leases VALUES ('', '', 0, @holder, ` + renewalNow + `)),
		forgotten AS (DELETE FROM {schema}.leases WHERE key = '' AND holder = @holder
			AND expires BETWEEN ` + renewalNow + ` - interval '30 s' AND ` + renewalNow + ` - interval '2 s') `
)

// awaitAbsence waits until no former primary can show an owner as present. started identifies the server that has just
// committed a write. Only the first writes on each server take any time.
func (db *DB) awaitAbsence(ctx context.Context, started time.Time) error {
	if db.settled.Load() == started.UnixMicro() {
		return nil
	}

	if left := db.presenceLeft(ctx, started); left > 0 {
		if err := retry.Sleep(ctx, left); err != nil {
			return err
		}
	}
	db.settled.Store(started.UnixMicro())
	return nil
}

// presenceLeft returns how long a presence on a former primary may still last. In doubt, that is the whole presenceTime.
func (db *DB) presenceLeft(ctx context.Context, started time.Time) time.Duration {
	const query = `SELECT coalesce(` + renewalNow + ` - min(expires), '0') FROM {schema}.leases
		WHERE key = '' AND pg_postmaster_start_time() = $1`

	var inUse time.Duration
	if err := db.Urgent().QueryRow(ctx, db.SQL(query), started).Scan(&inUse); err != nil {
		return presenceTime
	}

	// This process may have stayed on the former primary for longer than those that have used this server first.
	if hasMoved := db.settled.Load() != 0; hasMoved {
		inUse = 0
	}

	if inUse >= presenceTime || db.neverPromoted(ctx, started) {
		return 0
	}
	return presenceTime - max(inUse, 0)
}

// neverPromoted reports whether a server is known to have the first timeline.
func (db *DB) neverPromoted(ctx context.Context, started time.Time) bool {
	facts, _, _, err := db.Identify(ctx)
	return err == nil && facts.Run == runOf(started) && facts.Timeline == 1
}
