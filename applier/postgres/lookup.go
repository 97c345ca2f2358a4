package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/base/xslices"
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
		err = s.readAll(ctx, all, batchOptions{beginFirst: c.SetPath() != "", lookup: true, commit: true})
		if errors.Is(err, errUndecided) {
			err = s.readAll(ctx, all, batchOptions{beginFirst: true, lookup: true})
			s.rollback(ctx)
		}
		if err != nil {
			return s.abort(ctx, err)
		}
		return nil
	})
}

// batchOptions say how [session.readAll] sends its queries.
type batchOptions struct {
	// beginFirst spends a round trip on BEGIN. The driver describes new queries before it runs a batch, and behind
	// a pooler only the SQL transaction has the search path.
	beginFirst bool
	lookup     bool // the queries read rows of tables by their keys
	commit     bool // the batch ends the snapshot
}

// errUndecided means that a check for migrations has failed in a snapshot that has ended, so nobody can ask why.
var errUndecided = errors.New("a table may have changed")

// readAll begins a snapshot, and reads the rows of some queries in one round trip.
func (s *session) readAll(ctx context.Context, all []*sqltable.Query, o batchOptions) error {
	texts := xslices.Map(all, func(q *sqltable.Query) string { return q.SQL })
	b, err := s.beginBatch(ctx, o.beginFirst || slices.ContainsFunc(texts, s.isNew))
	if err != nil {
		return err
	}

	if o.lookup {
		var guards []string
		for _, text := range texts {
			guards = s.d.guards.Load().Append(guards, text)
		}
		for _, guard := range guards {
			b.Queue(guard)
		}
		b.Queue(sqltable.BatchSettings)
	}
	for _, q := range all {
		b.Queue(q.SQL, q.Args...).Query(func(rows pgx.Rows) error { return q.Read(rows) })
	}

	checks, err := (&handle{s: s}).queueChecks(ctx, b, texts...)
	if err != nil {
		return err
	}
	if o.commit {
		if err := s.closeStatements(ctx); err != nil {
			return err
		}
		b.Queue("COMMIT")
	}

	if err := s.conn.SendBatch(ctx, b).Close(); err != nil {
		return s.trouble(err)
	}
	if o.commit && !checks.passed() {
		return errUndecided
	}
	return checks.finish()
}

// beginBatch begins a snapshot at once, or returns a batch that does. If the connection comes from another
// snapshot, that one ends first.
func (s *session) beginBatch(ctx context.Context, atOnce bool) (*pgx.Batch, error) {
	b := new(pgx.Batch)
	if atOnce {
		if err := s.beginReading(ctx); err != nil {
			return nil, err
		}
		return b, s.sync()
	}

	clear(s.used)
	s.snapshot = true
	b.Queue(s.nextRead())
	if s.d.local != "" {
		b.Queue(s.d.local)
	}
	return b, nil
}
