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
		c, err := d.readers.take(ctx, d)
		if err != nil {
			return err
		}
		defer d.readers.give(ctx, c)
		if err = c.readAll(ctx, all); err != nil {
			d.afterError(ctx, c.session, err)
		}
		return err
	})
}

func (s *session) readAll(ctx context.Context, all []*sqltable.Query) error {
	var b pgx.Batch
	if s.conn.PgConn().TxStatus() != 'I' { // it comes from another snapshot
		b.Queue(endRead)
	}
	b.Queue(beginRead)
	if s.d.local != "" {
		b.Queue(s.d.local)
	}
	b.Queue(sqltable.BatchSettings)
	for _, q := range all {
		b.Queue(q.SQL, q.Args...).Query(func(rows pgx.Rows) error { return q.Read(rows) })
	}
	b.Queue("COMMIT")
	return s.trouble(s.conn.SendBatch(ctx, &b).Close())
}
