package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

var _ lookup.Database = (*database)(nil)

// LookUp implements lookup.Database. A whole SQL transaction is one pipeline.
func (d *database) LookUp(ctx context.Context, r driver.Ref, q *lookup.Request) (lookup.Result, error) {
	return d.Answer(ctx, r, q, func(all []*sqltable.Query) error {
		c, err := d.readers.lookups.Acquire(ctx)
		if err != nil {
			return markConnecting(err)
		}
		defer c.Release()

		s := d.session(c.Conn)
		if err = s.readAll(ctx, all, c.SetPath() != ""); err != nil {
			s.rollback(ctx)
			d.afterError(s, err)
		}
		return err
	})
}

// beginBatch returns a batch that begins a snapshot. If the connection comes from another snapshot, the batch first ends that one.
func (s *session) beginBatch(ctx context.Context, lacksPath bool) (*pgx.Batch, error) {
	b := new(pgx.Batch)
	if lacksPath { // the driver describes new queries before it runs a batch, and that must find the right tables
		return b, s.trouble(s.conn.PgConn().Exec(ctx, beginRead+";"+s.d.local).Close())
	}

	if s.conn.PgConn().TxStatus() != 'I' {
		b.Queue(endRead)
	}
	b.Queue(beginRead)
	if s.d.local != "" {
		b.Queue(s.d.local)
	}
	return b, nil
}

func (s *session) readAll(ctx context.Context, all []*sqltable.Query, lacksPath bool) error {
	b, err := s.beginBatch(ctx, lacksPath)
	if err != nil {
		return err
	}

	var guards []string
	for _, q := range all {
		guards = s.d.guards.Load().Append(guards, q.SQL)
	}
	for _, guard := range guards {
		b.Queue(guard)
	}
	b.Queue(sqltable.BatchSettings)
	for _, q := range all {
		b.Queue(q.SQL, q.Args...).Query(func(rows pgx.Rows) error { return q.Read(rows) })
	}
	b.Queue("COMMIT")
	return s.trouble(s.conn.SendBatch(ctx, b).Close())
}
