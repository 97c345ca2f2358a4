package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

var _ lookup.Opener[*Snapshot] = (*database)(nil)

// opening is a snapshot that begins at the first use of its handle. If that use is a query, one pipeline has BEGIN,
// the checks and that query. The query's answer is read only after the checks have passed. Otherwise it is
// discarded, and the query runs again in a later snapshot. So the reader never notices.
type opening struct {
	lookup.Opening[*Snapshot]
	d      *database
	ctx    context.Context // of the whole snapshot
	reader *reader         // nil while it holds no connection
	err    error           // why no snapshot was accepted
}

// firstQuery is a query that may share the pipeline of an opening.
type firstQuery struct {
	ctx  context.Context
	sql  string
	args []any

	guards  []string
	results pgx.BatchResults // begin with the guards; nil unless the query was sent in the accepted snapshot
}

// OpenSnapshot implements lookup.Opener.
func (d *database) OpenSnapshot(ctx context.Context, checks lookup.Opening[*Snapshot], read func(context.Context, *Snapshot) error) (err error) {
	// The connection comes first, so that a timeout of the first query does not include the wait for one.
	o := &opening{Opening: checks, d: d, ctx: ctx}
	if o.reader, err = d.readers.take(ctx, d); err != nil {
		return err
	}
	defer o.release()

	h := &handle{opening: o}
	defer func() { _ = h.end(err) }() // if the reader continues after an error, that does no harm
	err = read(ctx, &Snapshot{h})

	if err == nil && h.opening != nil {
		return h.open(nil)
	}
	if o.err != nil {
		return o.err
	}
	return err
}

// open begins the snapshot of a handle. first may be nil.
func (h *handle) open(first *firstQuery) error {
	o := h.opening
	h.opening = nil

	o.err = o.Open(o.ctx, func(checks *sqltable.Batch) error {
		err := o.begin(checks, first)
		if err != nil {
			o.release()
		}
		return err
	})
	if o.err != nil {
		return h.g.Fail(o.err)
	}

	h.s = o.reader.session
	return nil
}

// openWith begins the snapshot of a handle, and runs its first query.
func (h *handle) openWith(ctx context.Context, query string, args []any) (*rows, error) {
	o := h.opening
	first := &firstQuery{ctx: ctx, sql: query, args: args, guards: o.d.guards.Load().Append(nil, query)}
	if err := h.open(first); err != nil {
		return nil, err
	}
	if first.results != nil {
		h.guards = first.guards
		return h.rowsAfter(first.results, len(first.guards))
	}

	if o.SetsPath() {
		if err := h.s.pin(ctx, query); err != nil {
			return nil, h.s.trouble(err)
		}
	}
	return h.queryGuarded(ctx, query, args)
}

func (o *opening) release() {
	if o.reader == nil {
		return
	}

	o.d.readers.give(o.ctx, o.reader)
	o.reader = nil
}

// begin begins one snapshot, and judges it.
func (o *opening) begin(checks *sqltable.Batch, first *firstQuery) (err error) {
	if o.reader == nil {
		if o.reader, err = o.d.readers.take(o.ctx, o.d); err != nil {
			return err
		}
	}
	if checks == nil {
		return o.beginStepByStep()
	}

	// The server infers the types of a query's arguments when it prepares the query, which is before the pipeline runs.
	// With another search path, it would miss the operators of an extension, and compare a citext as a text.
	s := o.reader.session
	if first != nil && o.SetsPath() && !s.pinned()[first.sql] {
		first = nil
	}

	var results pgx.BatchResults
	err = checks.Send(func(all []*sqltable.Query) (err error) {
		results, err = o.send(all, first)
		return err
	})
	if err != nil { // the next attempt finds out whose error this is
		return fmt.Errorf("%w: %w", sqltable.ErrNotInBatch, s.trouble(err))
	}

	err = o.AcceptBatch(o.ctx, checks)
	if err == nil && first != nil {
		first.results = results
		return nil
	}
	if closeErr := s.trouble(results.Close()); err == nil {
		return closeErr
	}
	return err
}

// send sends one pipeline, and reads the rows of the checks. After an error, the results are closed.
func (o *opening) send(checks []*sqltable.Query, first *firstQuery) (pgx.BatchResults, error) {
	ctx := o.ctx
	b, err := o.reader.beginBatch(ctx, o.reader.lease.SetPath() != "")
	if err != nil {
		return nil, err
	}
	before := b.Len()
	for _, q := range checks {
		b.Queue(q.SQL, q.Args...)
	}
	if first != nil {
		ctx = first.ctx
		for _, guard := range first.guards {
			b.Queue(guard)
		}
		b.Queue(first.sql, first.args...)
	}

	results := o.reader.conn.SendBatch(ctx, b)
	for range before {
		_, _ = results.Exec() // Query returns the first error, too
	}
	for _, q := range checks {
		if err := readNext(results, q); err != nil {
			_ = results.Close() // the error that matters is err
			return nil, err
		}
	}
	return results, nil
}

// readNext gives a query the next rows of a batch.
func readNext(results pgx.BatchResults, q *sqltable.Query) error {
	rows, err := results.Query()
	if err != nil {
		return err
	}
	defer rows.Close()
	return q.Read(rows)
}

// beginStepByStep begins a snapshot whose checks take a round trip each.
func (o *opening) beginStepByStep() (err error) {
	s := o.reader.session
	own := &handle{s: s}
	if err = s.beginReading(o.ctx); err == nil {
		err = o.Accept(o.ctx, &Snapshot{own})
	}

	_ = own.end(err) // err has the errors of the handle
	if s.failed != nil {
		o.d.afterError(s, s.failed)
	}
	return err
}

// pinnedKey is the key under which a connection keeps the queries that [session.pin] has prepared.
const pinnedKey = "waltz.pinned"

func (s *session) pinned() map[string]bool {
	data := s.conn.PgConn().CustomData()
	pinned, found := data[pinnedKey].(map[string]bool)
	if !found {
		pinned = map[string]bool{}
		data[pinnedKey] = pinned
	}
	return pinned
}

// pin prepares a query with the present search path, for the life of the connection, if there is room.
func (s *session) pin(ctx context.Context, query string) error {
	pinned := s.pinned()
	if s.d.pooled || len(pinned) >= statementsMax {
		return nil
	}

	if _, err := s.conn.Prepare(ctx, query, query); err != nil {
		return err
	}
	pinned[query] = true
	return nil
}
