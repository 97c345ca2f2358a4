package postgres

import (
	"cmp"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// readState is the first query of a snapshot. It also looks up the idempotency key.
	readState = `
SELECT m.high_water_mark, m.open_letters, m.epoch, (SELECT k.transaction_id FROM waltz_keys k WHERE k.number = m.number AND k.business_key = $5),
	greatest(m.stamp, 0)
FROM waltz_high_water_marks m WHERE ` + isRow

	// readStateWithKey finds no row if the snapshot is older than a rewrite of the keys, to which all keys seem unused.
	readStateWithKey = readState + `
	AND EXISTS (SELECT FROM pg_catalog.pg_class WHERE oid = 'waltz_keys'::regclass AND relfilenode = coalesce(pg_relation_filenode(oid), 0))`

	readDigest = `SELECT (` + tables.DigestUpTo + `m.high_water_mark)::bigint FROM waltz_high_water_marks m WHERE m.number = $1`

	// oneState is the isolation level of a snapshot: all its queries see the same state.
	// The first query decides which state that is.
	oneState  = "ISOLATION LEVEL REPEATABLE READ READ ONLY"
	beginRead = "BEGIN " + oneState
	chainRead = "ROLLBACK AND CHAIN"
)

// Snapshot implements driver.Database. It begins the SQL transaction and reads the mark
// in one round trip.
func (d *database) Snapshot(ctx context.Context, r driver.Ref, key string, read func(context.Context, *Snapshot, txcontext.State) error) error {
	c, err := d.readers.take(ctx, d)
	if err != nil {
		return err
	}
	defer d.readers.give(ctx, c)

	query, args := d.stateQuery(r, key)
	err = c.readMark(ctx, query, args)
	if errors.Is(err, pgx.ErrNoRows) { // one of Waltz's own tables may just have been rewritten
		c.rollback(ctx)
		err = c.readMark(ctx, query, args)
	}
	if err != nil {
		d.afterError(c.session, err)
		return err
	}
	at := c.state()
	return (&handle{s: c.session}).read(ctx, func(s *Snapshot) error {
		if at.Open > 0 && digest.Wanted(ctx) {
			if err := s.QueryRow(ctx, readDigest, r.Number).Scan(&at.Digest); err != nil {
				return err
			}
		}
		return read(ctx, s, at)
	})
}

// stateQuery returns the first query of a snapshot.
func (d *database) stateQuery(r driver.Ref, key string) (string, []any) {
	args := []any{r.Number, r.Name, r.Version, int(r.Partition), []byte(key)}
	if key == "" || d.unchecked {
		return readState, args
	}
	return readStateWithKey, args
}

// state returns what readMark has read.
func (s *session) state() txcontext.State {
	return txcontext.State{Mark: waltz.ID(s.row[0]), Open: int(s.row[1]), Epoch: s.row[2], Done: waltz.ID(s.row[3]), Stamp: waltz.Stamp(s.row[4])}
}

// read calls use with the handle of a snapshot, and returns its error. If use has got results that can't be
// trusted, that is the error instead, whatever use has made of them.
func (h *handle) read(ctx context.Context, use func(*Snapshot) error) error {
	h.g.Watcher = guard.WatcherOf(ctx)
	defer h.end(nil) //nolint:errcheck // only for a panic

	err := use(&Snapshot{h})
	if failed := h.end(nil); failed != nil && h.s != nil { // the reader may have continued after an error
		if changed := h.s.blameMigration(ctx, cmp.Or(h.doubt, failed)); changed != nil {
			return changed
		}
	}
	if h.doubt != nil && !errors.Is(err, h.doubt) {
		return h.doubt
	}
	return h.g.SnapshotError(ctx, err, guard.Failures{Fault: fault, Write: refusedWrite, Unsent: unsent})
}

// readMark begins an SQL transaction and reads the mark. If the connection comes from
// another snapshot, readMark first ends the transaction of that one, so that this snapshot
// sees a new state.
func (s *session) readMark(ctx context.Context, mark string, args []any) error {
	if err := s.beginReading(ctx); err != nil {
		return err
	}
	if err := s.sendGuards(ctx, s.d.guards.Load().Append(nil, mark)); err != nil {
		return err
	}
	if err := s.send(ctx, sent{what: wantRow}, mark, args); err != nil {
		return err
	}
	return s.sync()
}

func (s *session) beginReading(ctx context.Context) error {
	clear(s.used)
	s.snapshot = true
	if s.d.pooled {
		return s.begin(ctx, oneState)
	}
	return s.send(ctx, sent{}, s.nextRead(), nil)
}

// nextRead returns the statement that begins a snapshot. Only another snapshot can have left an SQL transaction open.
func (s *session) nextRead() string {
	if s.conn.PgConn().TxStatus() == 'I' {
		return beginRead
	}
	return chainRead
}
