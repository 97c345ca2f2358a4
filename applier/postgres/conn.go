package postgres

import (
	"context"

	"github.com/waltz-log/waltz/applier/postgres/internal/guess"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Conn makes a connection of a *Tx or a *Snapshot, for the statements of values.
func (d *database) Conn(of any) sqltable.Conn {
	if tx, is := of.(*Tx); is {
		return conn{tx.h}
	}
	return conn{of.(*Snapshot).h}
}

type conn struct{ h *handle }

func (c conn) Exec(ctx context.Context, query string, args ...any) error {
	if c.h.ctx != nil { // it is that of a Tx
		return c.h.queue(ctx, c.h.ctx, guess.Call{}, query, args)
	}
	_, err := c.Affected(ctx, query, args...)
	return err
}

func (c conn) Affected(ctx context.Context, query string, args ...any) (int64, error) {
	tag, err := (&Snapshot{c.h}).Exec(ctx, query, args...)
	return tag.RowsAffected(), err
}

func (c conn) Query(ctx context.Context, query string, args []any, read func(sqltable.Scanner) error) error {
	rows, err := c.h.query(ctx, query, args)
	if err != nil {
		return err
	}
	defer rows.Close()
	if err := read(rows); err != nil {
		return err
	}
	rows.Close()
	return rows.Err()
}
