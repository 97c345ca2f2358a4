package mysql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/applier/mysql/internal/multi"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
)

var (
	_ lookup.Opener[*Snapshot] = (*database)(nil)
	_ lookup.Lazy[*Snapshot]   = (*database)(nil)
)

const readDigest = "SELECT (" + tables.DigestUpTo + "m.high_water_mark) FROM waltz_high_water_marks m WHERE m.number = ?"

// Snapshot implements driver.Database.
func (d *database) Snapshot(ctx context.Context, r driver.Ref, key string, read func(context.Context, *Snapshot, txcontext.State) error) error {
	var at txcontext.State
	keep := func(state txcontext.State) error {
		at = state
		return nil
	}

	return d.LazySnapshot(ctx, r, lookup.Start{Key: key, Accept: keep}, func(ctx context.Context, s *Snapshot) error {
		if err := s.h.Wait(); err != nil {
			return err
		}
		if at.Open > 0 && digest.Wanted(ctx) {
			if err := s.QueryRowContext(ctx, readDigest, r.Number).Scan(&at.Digest); err != nil {
				return err
			}
		}
		return read(ctx, s, at)
	})
}

// LazySnapshot implements lookup.Lazy.
func (d *database) LazySnapshot(ctx context.Context, r driver.Ref, begin lookup.Start, read func(context.Context, *Snapshot) error) error {
	s := &Snapshot{h: d.handle(ctx, nil, nil), texts: &d.texts}
	var taken *reader
	defer func() {
		if failed := s.h.End(nil); taken != nil {
			taken.failed = failed != nil
			d.readers.give(taken)
		}
	}()

	s.h.Flush = s.begin
	s.h.Connect = func() (*sql.Conn, error) {
		if err := begin.Wait(); err != nil {
			return nil, err
		}
		one, err := d.readers.take(ctx)
		if err != nil {
			return nil, err
		}
		taken, s.c, s.server = one, one.conn, one.facts.server
		args, _ := multi.Convert(s.c.link, tables.WithRow(r, []byte(begin.Key))) // they are numbers and texts
		s.start = &start{args: args, accept: begin.Accept}
		return s.c.Conn, nil
	}

	err := read(ctx, s)
	if failed := s.h.End(nil); hasNumber(failed, []uint16{definitionChanged}) { // read may have taken it for a missing row
		return fmt.Errorf("%w: %w", txcontext.ErrSchemaChanged, failed)
	}
	return s.end(ctx, err)
}

// SnapshotsMax implements lookup.Lazy.
func (d *database) SnapshotsMax() int { return readsMax }

// end ends the handle, and returns the error of the snapshot. returned is the error of its reader.
func (s *Snapshot) end(ctx context.Context, returned error) error {
	_ = s.h.End(nil) // a reader may continue after some errors
	return s.h.SnapshotError(ctx, returned, guard.Failures{Fault: s.server.fault, Write: refusedWrite})
}

// refusedWrite reports whether a statement has failed because its SQL transaction is read-only.
func refusedWrite(err error) bool { return hasNumber(err, []uint16{1792}) }

// definitionChanged is the error of a query whose snapshot is older than its table.
const definitionChanged = 1412

// OpenSnapshot implements lookup.Opener. The checks are one statement.
func (d *database) OpenSnapshot(ctx context.Context, o lookup.Opening[*Snapshot], read func(context.Context, *Snapshot) error) error {
	var readErr error // the opening must not see it, or it might begin again
	err := o.Open(ctx, func(checks *sqltable.Batch) error {
		return d.withReader(ctx, func(s *Snapshot) error {
			if err := s.c.accept(ctx, o, checks, s); err != nil {
				return s.h.Fail(err) // so the connection is not passed on
			}
			readErr = s.end(ctx, read(ctx, s))
			return nil
		})
	})
	if err != nil {
		return err
	}
	return readErr
}

// accept begins a snapshot, and lets an opening judge it. checks may be nil.
func (c *conn) accept(ctx context.Context, o lookup.Opening[*Snapshot], checks *sqltable.Batch, s *Snapshot) error {
	if err := c.begin(ctx, beginRead); err != nil {
		return err
	}
	if checks == nil {
		return o.Accept(ctx, s)
	}

	err := checks.Send(func(all []*sqltable.Query) error {
		return sqltable.SendUnion(c.contextFor(ctx), sqltable.Standard(c.Conn), all)
	})
	if err != nil {
		return fmt.Errorf("%w: %w", sqltable.ErrNotInBatch, c.cause(err))
	}
	return o.AcceptBatch(ctx, checks)
}

// withReader calls use with a snapshot that has not begun yet.
func (d *database) withReader(ctx context.Context, use func(*Snapshot) error) error {
	r, err := d.readers.take(ctx)
	if err != nil {
		return err
	}
	defer d.readers.give(r)

	h := d.handle(ctx, r.Conn, nil)
	defer func() { r.failed = h.End(nil) != nil }()
	return use(&Snapshot{h: h, server: r.facts.server, c: r.conn, texts: &d.texts})
}
