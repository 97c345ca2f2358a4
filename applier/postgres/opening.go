package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

var _ lookup.Opener[*Snapshot] = (*database)(nil)

// OpenSnapshot implements lookup.Opener. One pipeline has BEGIN and the checks.
func (d *database) OpenSnapshot(ctx context.Context, o lookup.Opening[*Snapshot], read func(context.Context, *Snapshot) error) error {
	var readErr error // the opening must not see it, or it might begin again
	err := o.Open(ctx, func(checks *sqltable.Batch) error {
		c, err := d.readers.take(ctx, d)
		if err != nil {
			return err
		}
		defer d.readers.give(ctx, c)

		if err := c.accept(ctx, o, checks); err != nil {
			return err
		}

		h := &handle{s: c.session}
		defer func() { _ = h.end(readErr) }() // if the reader continues after an error, that does no harm
		readErr = read(ctx, &Snapshot{h})
		return nil
	})
	if err != nil {
		return err
	}
	return readErr
}

// accept begins a snapshot, and lets an opening judge it. checks may be nil.
func (r *reader) accept(ctx context.Context, o lookup.Opening[*Snapshot], checks *sqltable.Batch) error {
	if checks == nil {
		return r.acceptStepByStep(ctx, o)
	}

	err := checks.Send(func(all []*sqltable.Query) error { return r.beginWith(ctx, all) })
	if err != nil { // the next attempt finds out whose error this is
		return fmt.Errorf("%w: %w", sqltable.ErrNotInBatch, err)
	}
	return o.AcceptBatch(ctx, checks)
}

// beginWith begins a snapshot, and reads the rows of its checks.
func (r *reader) beginWith(ctx context.Context, checks []*sqltable.Query) error {
	b, err := r.beginBatch(ctx, r.lease.SetPath() != "")
	if err != nil {
		return err
	}

	for _, q := range checks {
		b.Queue(q.SQL, q.Args...).Query(func(rows pgx.Rows) error { return q.Read(rows) })
	}
	return r.trouble(r.conn.SendBatch(ctx, b).Close())
}

// acceptStepByStep begins a snapshot whose checks take a round trip each.
func (r *reader) acceptStepByStep(ctx context.Context, o lookup.Opening[*Snapshot]) error {
	own := &handle{s: r.session}
	err := r.beginReading(ctx)
	if err == nil {
		err = o.Accept(ctx, &Snapshot{own})
	}

	_ = own.end(err) // err has the errors of the handle
	if r.failed != nil {
		r.d.afterError(r.session, r.failed)
	}
	return err
}
