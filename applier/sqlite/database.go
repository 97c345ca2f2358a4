package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// snapshotsMax is the largest number of connections that read, and so of snapshots at the
// same time. SQLite runs inside this process. So more connections than CPUs only help if
// callers do something else during their snapshots.
const snapshotsMax = 16

// database implements driver.Database on one file.
type database struct {
	*tables.Tables
	w       *writer
	readers chan *session // connections that are not in use; nil stands for one that was not opened yet
	spare   chan *session // one more, for urgent reads
}

var _ driver.Database[Tx, Snapshot] = (*database)(nil)

// now is the database's clock, in milliseconds.
const now = `CAST(unixepoch('subsec') * 1000 AS INTEGER)`

var phrases = tables.Phrases{Now: now, Milliseconds: "?", Never: "0", KeepRow: "ON CONFLICT DO NOTHING"}

func openDatabase(path string) (*database, error) {
	c, err := newConnector(path)
	if err != nil {
		return nil, err
	}
	pool := sql.OpenDB(sessions{c})
	pool.SetMaxIdleConns(tables.ConnectionsMax)
	w, err := newWriter(pool)
	if err != nil {
		return nil, errors.Join(err, pool.Close())
	}
	d := &database{
		Tables: &tables.Tables{DB: pool, Dialect: sqldialect.SQLite, Phrases: phrases, Classify: fault, Alone: w.alone},
		w:      w, readers: make(chan *session, snapshotsMax), spare: make(chan *session, 1),
	}
	d.spare <- nil
	for range snapshotsMax {
		d.readers <- nil
	}
	return d, nil
}

// Close closes all connections.
func (d *database) Close() error {
	d.w.close()
	for range snapshotsMax {
		if s := <-d.readers; s != nil {
			s.discard()
		}
	}
	if s := <-d.spare; s != nil {
		s.discard()
	}
	return d.Tables.Close()
}

// LoadingDump implements driver.Database. A dump of SQLite is loaded in one SQL transaction.
func (d *database) LoadingDump(context.Context) (bool, error) { return false, nil }

// Fault implements driver.Database.
func (d *database) Fault(err error) (driver.Fault, bool) { return fault(err) }

// readState is the first query of a snapshot. It also looks up the idempotency key.
const readState = `
SELECT high_water_mark, open_letters, epoch,
	coalesce((SELECT k.transaction_id FROM waltz_keys k WHERE k.number = m.number AND k.business_key = ?), -1),
	CASE WHEN open_letters = 0 OR NOT ? THEN 0 ELSE (` + tables.DigestUpTo + `m.high_water_mark) END, max(stamp, 0)
FROM waltz_high_water_marks m WHERE ` + tables.IsRow

// Snapshot implements driver.Database. The first read of a deferred transaction
// decides which state it sees until its end.
func (d *database) Snapshot(ctx context.Context, r driver.Ref, key string, read func(context.Context, Snapshot, txcontext.State) error) error {
	var inner error
	err := d.read(ctx, func(s *session) error {
		if _, err := s.exec("BEGIN"); err != nil {
			return err
		}
		row, err := s.integers(readState, tables.WithRow(r, key, digest.Wanted(ctx)), 6)
		if err != nil {
			return errors.Join(err, rollBack(s))
		}
		h := s.handle(ctx, nil)
		defer func() { _ = h.End(inner) }() // also if read panics
		inner = read(ctx, Snapshot{h, s}, txcontext.State{Mark: waltz.ID(row[0]), Open: int(row[1]), Epoch: row[2], Done: waltz.ID(row[3]), Digest: row[4], Stamp: waltz.Stamp(row[5])})
		_ = h.End(inner) // a reader may continue after some errors
		inner = h.SnapshotError(ctx, inner, guard.Failures{Fault: fault, Write: refusedWrite})
		return errors.Join(rollBack(s), s.detach())
	})
	if inner != nil {
		return inner
	}
	return err
}

func rollBack(s *session) error {
	_, err := s.exec("ROLLBACK")
	return err
}

// read calls do with a connection that reads. After an error, the connection is
// replaced.
func (d *database) read(ctx context.Context, do func(*session) error) error {
	var spare chan *session
	if connlimit.IsUrgent(ctx) {
		spare = d.spare
	}

	var s *session
	home := d.readers
	select {
	case s = <-d.readers:
	case s = <-spare:
		home = spare
	case <-ctx.Done():
		return ctx.Err()
	}
	ok := false // if do panics, its transaction must not stay open
	defer func() {
		if !ok && s != nil {
			s.discard()
			s = nil
		}
		home <- s
	}()
	if s == nil {
		var err error
		if s, err = openSession(d.DB); err != nil {
			return err
		}
		if _, err := s.exec("PRAGMA query_only = 1"); err != nil {
			return err
		}
	}
	err := do(s)
	ok = err == nil
	return err
}
