package postgres

import (
	"context"
	"fmt"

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

		readErr = (&handle{s: c.session}).read(ctx, func(s *Snapshot) error { return read(ctx, s) })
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

	err := checks.Send(func(all []*sqltable.Query) error {
		return r.readAll(ctx, all, batchOptions{beginFirst: r.lease.SetPath() != ""})
	})
	if err != nil { // the next attempt finds out whose error this is
		return fmt.Errorf("%w: %w", sqltable.ErrNotInBatch, err)
	}
	return o.AcceptBatch(ctx, checks)
}

// acceptStepByStep begins a snapshot whose checks take a round trip each.
func (r *reader) acceptStepByStep(ctx context.Context, o lookup.Opening[*Snapshot]) error {
	err := r.beginReading(ctx)
	if err == nil {
		err = (&handle{s: r.session}).read(ctx, func(s *Snapshot) error { return o.Accept(ctx, s) })
	}

	if r.failed != nil {
		r.d.afterError(r.session, r.failed)
	}
	return err
}
