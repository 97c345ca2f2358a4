package mysql

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
)

var _ lookup.Opener[*Snapshot] = (*database)(nil)

// readState is the first query of a snapshot. It also looks up the idempotency key.
const readState = "SELECT high_water_mark, greatest(stamp, 0), open_letters, epoch,\n" +
	"	coalesce((SELECT k.transaction_id FROM waltz_keys k WHERE k.number = m.number AND k.business_key = ?), -1)\n" +
	"FROM waltz_high_water_marks m WHERE " + tables.IsRow

const readDigest = "SELECT (" + tables.DigestUpTo + "m.high_water_mark) FROM waltz_high_water_marks m WHERE m.number = ?"

// Snapshot implements driver.Database. At REPEATABLE READ, the first query decides
// which state the others see. Here it reads the mark.
func (d *database) Snapshot(ctx context.Context, r driver.Ref, key string, read func(context.Context, *Snapshot, txcontext.State) error) error {
	return d.inSnapshot(ctx, func(c *conn, s *Snapshot) error {
		var at txcontext.State
		if err := c.queryRow(ctx, readState, tables.WithRow(r, []byte(key)), &at.Mark, &at.Stamp, &at.Open, &at.Epoch, &at.Done); err != nil {
			return err
		}
		if at.Open > 0 && digest.Wanted(ctx) {
			if err := c.queryRow(ctx, readDigest, []any{r.Number}, &at.Digest); err != nil {
				return err
			}
		}
		err := read(ctx, s, at)
		if failed := s.h.End(nil); hasNumber(failed, []uint16{definitionChanged}) { // read may have taken it for a missing row
			return fmt.Errorf("%w: %w", txcontext.ErrSchemaChanged, failed)
		}
		return err
	})
}

// definitionChanged is the error of a query whose snapshot is older than its table.
const definitionChanged = 1412

// OpenSnapshot implements lookup.Opener. MySQL has no pipelines, so the checks are one statement.
func (d *database) OpenSnapshot(ctx context.Context, o lookup.Opening[*Snapshot], read func(context.Context, *Snapshot) error) error {
	var readErr error // the opening must not see it, or it might begin again
	err := o.Open(ctx, func(checks *sqltable.Batch) error {
		return d.inSnapshot(ctx, func(c *conn, s *Snapshot) error {
			if err := c.accept(ctx, o, checks, s); err != nil {
				return err
			}
			readErr = read(ctx, s)
			return nil
		})
	})
	if err != nil {
		return err
	}
	return readErr
}

// accept lets an opening judge the connection's snapshot. checks may be nil.
func (c *conn) accept(ctx context.Context, o lookup.Opening[*Snapshot], checks *sqltable.Batch, s *Snapshot) error {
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

// inSnapshot calls use in a read-only SQL transaction.
func (d *database) inSnapshot(ctx context.Context, use func(*conn, *Snapshot) error) (err error) {
	pool := d.reads
	if connlimit.IsUrgent(ctx) {
		pool = d.lookups
	}
	c, err := connect(ctx, pool)
	if err != nil {
		return err
	}
	defer d.endSnapshot(ctx, c)

	if err := c.begin(ctx, "START TRANSACTION READ ONLY"); err != nil {
		return err
	}
	h := d.handle(c, nil)
	defer func() { _ = h.End(err) }() // if the reader continues after an error, that does no harm
	return use(c, &Snapshot{h, c.facts.server})
}

// endSnapshot releases a connection in the background, so that the reader does not wait for the ROLLBACK.
func (d *database) endSnapshot(ctx context.Context, c *conn) {
	intact := c.stop() // now, because the reader may end ctx next
	c.stop = func() bool { return intact }

	if !d.ending.TryRLock() { // the database is being closed
		c.release(ctx)
		return
	}
	go func() {
		defer d.ending.RUnlock()
		c.release(ctx)
	}()
}
