package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/lookup"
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

var (
	_ driver.Database[Tx, Snapshot] = (*database)(nil)
	_ lookup.Lazy[Snapshot]         = (*database)(nil)
)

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

// Snapshot implements driver.Database.
func (d *database) Snapshot(ctx context.Context, r driver.Ref, key string, read func(context.Context, Snapshot, txcontext.State) error) error {
	var at txcontext.State
	keep := func(state txcontext.State) error {
		at = state
		return nil
	}

	return d.LazySnapshot(ctx, r, lookup.Start{Key: key, Accept: keep}, func(ctx context.Context, s Snapshot) error {
		if err := s.h.Connected(); err != nil {
			return err
		}
		return read(ctx, s, at)
	})
}

// reader is the connection of one snapshot.
type reader struct {
	*session
	home  chan *session // nil until it has taken its place
	begun bool
}

// LazySnapshot implements lookup.Lazy.
func (d *database) LazySnapshot(ctx context.Context, r driver.Ref, start lookup.Start, read func(context.Context, Snapshot) error) (err error) {
	c := new(reader)
	h := guard.NewHandle(ctx, nil, &guard.Guard{Watcher: guard.WatcherOf(ctx)})
	defer func() { // also if read panics
		_ = h.End(nil)
		err = cmp.Or(err, c.end())
	}()

	h.Connect = func() (*sql.Conn, error) {
		if err := start.Wait(); err != nil {
			return nil, err
		}
		if err := d.take(ctx, c); err != nil {
			return nil, err
		}
		at, err := c.begin(r, start.Key, digest.Wanted(ctx))
		if err == nil {
			err = start.Accept(at)
		}
		if err != nil {
			return nil, err
		}
		h.Text, h.Direct = c.allowed, c.run
		return c.pooled, nil
	}

	err = read(ctx, Snapshot{h, c})
	_ = h.End(err) // a reader may continue after some errors
	return h.SnapshotError(ctx, err, guard.Failures{Fault: fault, Write: refusedWrite})
}

// SnapshotsMax implements lookup.Lazy.
func (d *database) SnapshotsMax() int { return snapshotsMax }

// begin begins a deferred transaction. Its first read decides which state it sees until its end.
func (c *reader) begin(r driver.Ref, key string, withDigest bool) (txcontext.State, error) {
	if _, err := c.exec("BEGIN"); err != nil {
		return txcontext.State{}, err
	}
	row, err := c.integers(readState, tables.WithRow(r, key, withDigest), 6)
	if err != nil {
		return txcontext.State{}, err
	}
	c.begun = true
	return txcontext.State{Mark: waltz.ID(row[0]), Open: int(row[1]), Epoch: row[2], Done: waltz.ID(row[3]), Digest: row[4], Stamp: waltz.Stamp(row[5])}, nil
}

// end gives the connection back. After an error, it is replaced.
func (c *reader) end() (err error) {
	if c.home == nil {
		return nil
	}
	if c.begun {
		err = errors.Join(rollBack(c.session), c.detach())
	}
	if c.session != nil && (err != nil || !c.begun) {
		c.discard()
		c.session = nil
	}
	c.home <- c.session
	return err
}

func rollBack(s *session) error {
	_, err := s.exec("ROLLBACK")
	return err
}

// take gives a reader its connection. The caller must end the reader, also after an error.
func (d *database) take(ctx context.Context, c *reader) (err error) {
	var spare chan *session
	if connlimit.IsUrgent(ctx) {
		spare = d.spare
	}

	select {
	case c.session = <-d.readers:
		c.home = d.readers
	case c.session = <-spare:
		c.home = spare
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.session != nil {
		return nil
	}

	if c.session, err = openSession(d.DB); err != nil {
		return err
	}
	_, err = c.exec("PRAGMA query_only = 1")
	return err
}
